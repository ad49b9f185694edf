"""A cap on a model group binds every call of that group, and a limit without effect is logged."""

import re
from dataclasses import replace

import pytest
from litellm_proxy import eventually, start_proxy
from litellm_user import CHAT, full

from quorate import rpc, v1

pytestmark = full
CLAIM = {"model_group": "small", "deployment_model_name": "small", "model_info": {"id": "id-small"}}


@pytest.mark.parametrize("route", [CHAT, "responses", "messages"])
@pytest.mark.parametrize(
    ("fields", "group"),
    [
        ({"model": "azure"}, "azure"),
        ({"model": "alias"}, "anthropic"),
        ({"model": "id-anthropic"}, "anthropic"),
        ({"model": "anthropic/large"}, "anthropic"),
        ({"model": "anthropic", "api_key": "own"}, "anthropic"),
        ({"model": "anthropic", "metadata": CLAIM, "litellm_metadata": CLAIM, **CLAIM}, "anthropic"),
        ({"model": "openai/large"}, "large"),
        ({"model": "openai/gpt-4.1"}, "openai/any"),
    ],
)
def test_no_name_for_a_deployment_avoids_the_cap_on_its_group(user, route, fields, group):
    user.markup()
    user.limit("input_tokens", "1000", label_caps=[f"0/month,model_group={group}"])
    assert f"model_group={group} is 0" in user.ask("plain", route, status=403, **fields)
    assert user.models.calls == 0


def test_a_fallback_counts_for_the_group_that_answers(user):
    caps = ["0/month,model_group=large-or-small", "50/month,model_group=small", "50/month,model_group=large"]
    user.limit("input_tokens", "1000", label_caps=caps)
    user.ask(model="large-or-small", stream=True)
    user.assert_charged()
    quota = user.admin.call(rpc.Query.GetQuota, v1.GetQuotaRequest(scope=user.scope, resource="input_tokens")).quota
    assert {cap.selector: cap.used for cap in quota.label_caps if cap.used != "0"} == {"model_group=small": "9"}


def logged(directory, pattern):
    found = re.findall(pattern, (directory / "proxy.log").read_text())
    assert found
    return found


def test_a_cap_that_no_deployment_matches_is_logged_once(user, proxy_directory):
    sound = ["model=gpt-4o", "model=production", "model=tavily/search", "model=by-wildcard"]
    sound += ["model=*", "model_group=*", "model_group=azure", "model_group=openai/any", "session=a", "app=chat"]
    wrong = {"model_group=production": "azure", "model_group=alias": "anthropic"}
    wrong |= {"model=bedrock": "bedrock", "model=openai/gpt-5": "gpt-5"}
    user.limit("cost_usd", "1", label_caps=[f"1/day,{selector}" for selector in (*sound, *wrong)])
    above = v1.SetQuotaRequest(scope="llm", resource="output_tokens", policy={"limit": {"unlimited": {}}})
    above.policy.label_caps.append("9/day,model_group=huge")
    user.admin.call(rpc.Quotas.SetQuota, above)
    other = replace(user, name=f"{user.name}-other")
    other.create()
    other.limit("cost_usd", "1", label_caps=["1/day,model_group=alias", "1/day,model_group=last"])
    for caller, last in (user, "huge at llm"), (other, "last at"):
        caller.ask()
        eventually(lambda last=last: logged(proxy_directory, f"model_group={last}"))
    warnings = logged(proxy_directory, rf"for (\S+) at {user.scope}\S* binds no call .*? cap model_group=(\S+)")
    assert sorted(warnings) == sorted({**wrong, "model_group=last": "anthropic"}.items())


def test_a_shared_or_missing_user_is_logged_once(user, proxy_directory):
    user.ask()
    assert "share the scope" not in (proxy_directory / "proxy.log").read_text()
    for name in ("default_user_id", "") * 2:
        replace(user, name=name).ask(status=403)
    assert len(logged(proxy_directory, "(share the scope llm/default_user_id|without a user_id).*custom_auth")) == 2


def test_a_fixed_scope_and_a_cap_on_an_absent_label_are_logged(user, tmp_path):
    selectors = "customer=acme", "model-group=large", "model_group=*", "region=eu", "session=*"
    user.limit("cost_usd", "1", label_caps=[f"1/day,{it}" for it in selectors])
    environment = user.cluster.environment | {"QUORATE_LITELLM_SCOPE": user.scope}
    with start_proxy(tmp_path, user.models.url, environment) as user.port:
        logged(tmp_path, f"all callers share the scope {user.scope}")
        user.ask()
        eventually(lambda: logged(tmp_path, "add customer to QUORATE_LITELLM_LABELS"))
        eventually(lambda: logged(tmp_path, "shared by all calls of this proxy: add session to"))
        eventually(lambda: logged(tmp_path, "its label is spelled model_group"))
        assert len(logged(tmp_path, f"at {user.scope} .* of this proxy")) == 3
