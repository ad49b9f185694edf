#!/usr/bin/env bash
# Forms the cluster, joins later nodes, and registers the chart's API keys. Safe to repeat and to interrupt.
# templates/bootstrap.yaml sets its variables.
set -euo pipefail

retry() { until "$@"; do sleep 1; done; }

hash_of() { printf %s "$1" | sha256sum | cut -d ' ' -f 1; }

# The command line registers only tokens that it makes itself.
post() { # PATH BODY
    printf 'Authorization: Bearer %s\n' "$QUORATE_TOKEN" |
        curl --silent --show-error --fail-with-body --max-time 30 --cacert "$QUORATE_CA_CERT" --header @- \
            --header 'Content-Type: application/json' --data "$2" --write-out '\n' "$API/$1"
}

form() {
    if [[ -n $FORM ]] && quorate cluster init --endpoints "$FORM"; then return; fi
    quorate resource list --timeout 2s >/dev/null
}

# Completes an interrupted `cluster init`, after which the first token works but has no grant.
enable_auth() {
    local caller
    caller=$(quorate auth whoami --output json) || return
    [[ $caller == *'"grants":[]'* ]] || return 0
    quorate cluster upgrade && post auth/init "{\"token_hash\": \"$(hash_of "$QUORATE_TOKEN")\"}"
}

register_key() { # NAME ROLE TOKEN
    local hash
    if QUORATE_TOKEN=$3 quorate auth whoami >/dev/null 2>&1; then return; fi
    hash=$(hash_of "$3")
    post auth/keys "{\"name\": \"$1\", \"role\": \"$2\", \"scope\": \"/\", \"token_hash\": \"$hash\"}" ||
        post "auth/keys/$1/rotate" "{\"token_hash\": \"$hash\"}"
}

join_node() { # ID CLIENT_ADDRESS PEER_ADDRESS
    local members
    members=$(quorate cluster members --output json) || return
    if [[ $members != *"\"node_id\":$1,"* ]]; then
        quorate cluster add --node-id "$1" --client-address "$2" --peer-address "$3" || return
    fi
    quorate cluster promote "$1"
}

for variable in QUORATE_TOKEN METRICS_TOKEN ${KUBE_TOKEN+KUBE_TOKEN}; do
    if [[ ! ${!variable} =~ ^qrt_[0-9a-fA-F]{64}$ ]]; then
        echo "$variable must be qrt_ and 64 hexadecimal digits, without a line break" >&2
        exit 2
    fi
done

retry form
retry enable_auth
for node in $JOIN; do
    IFS=, read -r id client peer <<<"$node"
    retry join_node "$id" "$client" "$peer"
done
retry register_key helm-metrics viewer "$METRICS_TOKEN"
if [[ -v KUBE_TOKEN ]]; then
    retry quorate auth role put helm-kube check,reserve,settle,force,view
    retry register_key helm-kube helm-kube "$KUBE_TOKEN"
fi
echo "the cluster is ready"
