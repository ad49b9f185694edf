#!/usr/bin/env bash
# Two users call a LiteLLM proxy under Quorate's budgets. Needs Python 3.11 with venv.
#
#   examples/llm-gateway/run.sh [--keep]
#
# --keep leaves the gateway and the ledger running until Ctrl-C.
set -euo pipefail
# shellcheck source=examples/story.sh
source "$(dirname "${BASH_SOURCE[0]}")/../story.sh"
case $* in
"" | --keep) ;;
-h | --help) usage && exit ;;
*) die "usage: run.sh [--keep]" ;;
esac

# shellcheck source=scripts/clients/python-env.sh
source "$QUORATE_ROOT/scripts/clients/python-env.sh"
litellm=$(environment litellm requirements-litellm.txt)
python=$litellm/bin/python

new_key() { "$python" -c 'import secrets; print("sk-" + secrets.token_hex(24), end="")'; }

start_gateway() {
    build_client client
    "$python" -m pip install --no-index --no-deps --no-compile --target packages client/dist/*.whl
    serve provider "$python" provider.py
    wait_for "the provider" grep -q '^http' provider.log
    # With the LITELLM_LOCAL settings, LiteLLM reads its bundled files and downloads nothing.
    QUORATE_TOKEN_FILE=gateway.token QUORATE_LITELLM_FALLBACK=true QUORATE_LITELLM_SPOOL=spool PYTHONPATH=$work/packages \
        PROVIDER_URL=$(head -n 1 provider.log) OPENAI_API_KEY=${OPENAI_API_KEY:-unused} LITELLM_MASTER_KEY=$(new_key) \
        serve gateway env -u DATABASE_URL -u DATABASE_HOST LITELLM_MODE=PRODUCTION LITELLM_TELEMETRY_DISABLED=true \
        LITELLM_LOCAL_{MODEL_COST_MAP,ANTHROPIC_BETA_HEADERS,AUTOROUTER_PRESETS,BLOG_POSTS,POLICY_TEMPLATES}=True \
        HF_HUB_OFFLINE=1 AWS_EC2_METADATA_DISABLED=true \
        "$litellm/bin/litellm" --config config.yaml --host 127.0.0.1 --port 0
    wait_for "the gateway" grep -q 'running on http' gateway.log
    OPENAI_BASE_URL=$(sed -n 's/.*running on \(http[^ ]*\).*/\1/p' gateway.log)/v1
    export OPENAI_BASE_URL
}

# Ends the example unless OUTCOMES lists, in order, the models that answered and the status of a refusal.
chat() { # USER TIMES OUTCOMES
    echo "  $1\$ python chat.py large --times $2 <book.txt"
    OPENAI_API_KEY=$(<"$1.key") "$python" chat.py large --times "$2" <book.txt 2>&1 | tee answers | sed 's/^/    /' || true
    [[ $(grep -oE '^(large|small|[0-9]{3}|Traceback)\b' answers | uniq | xargs) == "$3" ]] && return
    grep 'binds no call' gateway.log >&2 || true
    die "$1 should have got: $3"
}

is_settled() {
    as gateway hold list llm --output json | "$python" -c 'import json, sys; sys.exit(bool(json.load(sys.stdin)["holds"]))'
}

start_ledger
cp "$QUORATE_ROOT"/examples/llm-gateway/*.{py,yaml} .

tell "The administrator applies the plan, and gives each service its least role."
show admin apply -f plan.yaml
for role in gateway billing accountant; do create_key "$role" "$role" llm; done
show accountant invoice enable llm --each-child

tell "LiteLLM starts with the models large and small, and with keys for Ada and Bob."
for user in ada bob; do
    new_key >"$user.key"
    echo "$(sha256sum <"$user.key" | cut -c -64) $user" >>users.txt
done
start_gateway
"$python" -c 'print("Sum this up:" + " the sun was hot and the old dog ran off" * 12_000)' >book.txt

tell "Ada's first call puts her on the monthly tier. When her \$5 for large are spent, small answers."
chat ada 18 "large small"

tell "Bob is prepaid. He empties his wallet, and gets 429."
show admin scope create llm/bob --label tier=prepaid
show billing credit add llm/bob cost_usd 0.60 --name payment-1
chat bob 3 "large 429"

tell "He tops up, and goes on."
show billing credit add llm/bob cost_usd 10 --name payment-2
chat bob 1 large

tell "Their open statements: Ada owes for her calls, and Bob's credits have paid for his."
wait_for "the last charge" is_settled
show accountant cost report llm --by scope --by label:model_group --by label:model
show accountant invoice list llm --open
as accountant invoice list llm --open --output json | "$python" -c '
import json, sys
paid = {it["scope"]: (float(it["due"]) > 0, float(it["credits_applied"]) > 0) for it in json.load(sys.stdin)["statements"]}
sys.exit(paid != {"llm/ada": (True, False), "llm/bob": (False, True)})' || die "the statements are not as told"

if [[ $* == --keep ]]; then
    keep_running "  export OPENAI_BASE_URL=$OPENAI_BASE_URL OPENAI_API_KEY=\$(cat bob.key)" \
        "  echo Hello | $python chat.py large"
fi
