# shellcheck shell=bash
# Sourced by run.sh: the story with Jobs on a local control plane, set up as in docs/integrations/kubernetes-jobs.md.

readonly MANIFESTS=$QUORATE_ROOT/deploy/kubernetes STATUS='.metadata.annotations.quorate\.io/status'

start_control_plane() {
    ln -s "$QUORATE_TOOLS/kubectl" bin/
    # The user's own cluster, cache and preferences stay out of it.
    export KUBECONFIG=$PWD/admin.kubeconfig KUBECACHEDIR=$PWD/kubectl-cache KUBERC=off
    PYTHONPATH=$QUORATE_ROOT/tests/http:$QUORATE_ROOT/clients/conformance serve control-plane \
        "$QUORATE_TOOLS/control-plane-python" -B "$QUORATE_ROOT/tests/integrations/serve_control_plane.py"
    wait_for "the control plane" grep '^ready at ' control-plane.log
}

start_webhook() {
    kubectl apply -f "$MANIFESTS/rbac.yaml" -f "$MANIFESTS/jobs-rbac.yaml"
    local token
    token=$(kubectl create token -n quorate quorate-kube --duration 24h)
    # The copy has the service account's token in place of the administrator's.
    cp admin.kubeconfig webhook.kubeconfig
    kubectl config set-credentials admin --kubeconfig webhook.kubeconfig --token "$token"
    QUORATE_TOKEN=$(<kube.token) serve webhook quorate kube --cluster local --listen 127.0.0.1:0 --queue-jobs quorate \
        --config "$HERE/kube.toml" --follow-nodes pool \
        --webhook-cert webhook.crt --webhook-key webhook.key --kubeconfig webhook.kubeconfig
    wait_for "the webhook" grep 'ready at ' webhook.log
    register webhook.yaml validate warn
    register submitters-webhook.yaml stamp
    register gpu-types-webhook.yaml place
    register jobs-webhook.yaml mutate mutate
} >/dev/null

# The webhook runs outside the cluster, so a URL replaces the manifest's Service.
register() { # MANIFEST PATH…
    local address path client patch="" index=0
    address=$(sed -n 's/.*ready at \([0-9.:]*\).*/\1/p' webhook.log)
    for path in "${@:2}"; do
        client="{url: 'https://$address/$path', caBundle: '$(base64 -w0 ca.crt)'}"
        patch+="- {op: replace, path: /webhooks/$((index++))/clientConfig, value: $client}"$'\n'
    done
    kubectl patch --local -f "$MANIFESTS/$1" --output yaml --type json --patch "$patch" | kubectl apply -f -
}

# The API server learns of a webhook a moment after storing it.
webhooks_are_called() {
    local dry_run=(kubectl create -n vision --dry-run=server --output 'jsonpath={.spec.suspend}')
    [[ $("${dry_run[@]}" -f sweep-job.yaml) == true && $("${dry_run[@]}" -f oversized-pod.yaml 2>&1) == *denied* ]]
}

add_researcher() { # NAMESPACE USER
    kubectl create role researcher -n "$1" --verb create --resource jobs,pods
    kubectl create rolebinding "$2" -n "$1" --role researcher --user "$2"
    wait_for "the role of $2" kubectl auth can-i create jobs -n "$1" --as "$2"
} >/dev/null

show_kubectl() { # EXIT_CODE ARGUMENT…
    echo "  \$ kubectl ${*:2}"
    expect "$1" kubectl "${@:2}"
}

job_has() { [[ $(kubectl get -n "$1" job "$2" --output "jsonpath={$3}") =~ ^$4 ]]; } # NAMESPACE NAME FIELD PATTERN

await_pods() { wait_for "$3 pods of $2" job_has "$1" "$2" .status.ready "$3$"; } # NAMESPACE JOB COUNT

show_jobs() {
    local columns=TEAM:.metadata.namespace,JOB:.metadata.name,SUSPENDED:.spec.suspend,READY_PODS:.status.ready
    expect 0 kubectl get jobs --all-namespaces --selector quorate.io/queue --output "custom-columns=$columns"
}

withholds() { [[ $(as ops hold list --consumer kube-nodes/local) == *"$1"* ]]; } # TEXT

pool_is_idle() { [[ $(as ops hold list pool --output json) == *'"holds":[]'* ]]; }

cp "$QUORATE_ROOT"/examples/kubernetes/{oversized-pod,sweep-job,train-job}.yaml .
show admin auth role put kube check,reserve,settle,force,view
create_key kube kube pool

tell "A control plane with eight nodes starts, with \`quorate kube\` as its webhook. Each team gets a namespace."
start_control_plane
for team in vision speech; do
    kubectl create namespace $team >/dev/null
    show_kubectl 0 annotate namespace $team "quorate.io/scope=pool/$team/{user}" quorate.io/preemptible=true
    show_kubectl 0 label namespace $team quorate.io/queue=true
done
add_researcher vision ada
add_researcher speech kim
start_webhook
wait_for "the API server to call the webhook" webhooks_are_called

tell "A pod of 1,000 GPUs is refused."
show_kubectl 1 create -n vision --as ada -f oversized-pod.yaml
printed "concurrent_gpus hard limit 64.*requested 1000"

tell "Ada's preemptible Job takes 24 H100s in six pods, and so vision borrows 8."
show_kubectl 0 create -n vision --as ada -f sweep-job.yaml
await_pods vision sweep 6
show_jobs

tell "Kim reclaims speech's 8. The sweep is suspended, and waits in the queue."
show_kubectl 0 create -n speech --as kim -f train-job.yaml
await_pods speech train 2
await_pods vision sweep 0
wait_for "the sweep to queue" job_has vision sweep "$STATUS" "Queued.*requested 24"
show_jobs
expect 0 kubectl get -n vision job sweep --output "jsonpath={$STATUS}{'\n'}"

tell "When Kim's Job is gone, the sweep resumes."
show_kubectl 0 delete -n speech job train
await_pods vision sweep 6
show_jobs
show_kubectl 0 delete -n vision job sweep
wait_for "the release of all holds" pool_is_idle

tell "While a node is cordoned, the pool withholds its 8 GPUs."
show_kubectl 0 cordon h100-1
wait_for "the pool to follow its nodes" withholds h100_gpus
show ops hold list pool
show_kubectl 0 uncordon h100-1
wait_for "the return of the GPUs" pool_is_idle

hints+=("  export KUBECONFIG=$KUBECONFIG" "  kubectl create -n vision --as ada -f sweep-job.yaml")
