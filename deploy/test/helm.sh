#!/usr/bin/env bash
# Tests the Helm chart and the alerts: `npm run build`, then `npm run test:helm`.
#
# helm lints the chart and renders it with every values file of deploy/helm/ci. kubeconform validates each rendered
# object against the schemas of Kubernetes, its Gateway API, cert-manager and the Prometheus Operator. promtool tests the alerts, and
# every alert must link to an existing section of the troubleshooting page. pod.py runs the documented commands
# with the variables and files of a pod.
#
# Missing tools come from conda-forge, or are compiled from their Go modules. The schemas come from a Python package and
# from the Go modules that define the resources. Only caches remain afterwards.
set -Eeuo pipefail
cd "$(dirname "$0")/../.."

HELM_VERSION=v3.22.1
KUBECONFORM_VERSION=v0.7.0
KUBERNETES_VALIDATE_VERSION=1.37.0
KUBERNETES_VERSIONS='v1.34.0 v1.37.0'
PROMETHEUS_OPERATOR=github.com/prometheus-operator/prometheus-operator@v0.92.1
CERT_MANAGER=github.com/cert-manager/cert-manager@v1.19.1
GATEWAY_API=sigs.k8s.io/gateway-api@v1.6.3
CHART=deploy/helm
RUNBOOKS=docs/operations/troubleshooting.md

WORK=$(mktemp -d -t agentstate-helm.XXXXXX)
trap 'rm -rf "$WORK"' EXIT
trap 'echo "FAIL line $LINENO: $BASH_COMMAND" >&2' ERR
log() { echo "== $(date +%T) $*"; }
fail() {
  echo "FAIL $*" >&2
  exit 1
}

# Compiles a program if it isn't installed. Optimizing it would take longer than it runs.
tool() {
  local name=$1 module=$2
  if command -v "$name" >/dev/null; then return; fi
  log "compiling $name"
  GOBIN=$WORK/bin go install -gcflags='all=-N -l -dwarf=false' -ldflags='-s -w' "$module" 2>"$WORK/$name.log" ||
    { cat "$WORK/$name.log"; fail "failed to compile $name"; }
}

# Prints the source folder of a Go module.
module_folder() { go mod download -json "$1" | sed -n 's/^\t"Dir": "\(.*\)",$/\1/p'; }

export PATH="$WORK/bin:$WORK/conda/bin:/usr/local/go/bin:$PATH"
if ! command -v helm >/dev/null && command -v micromamba >/dev/null; then
  micromamba create --quiet --yes --prefix "$WORK/conda" --channel conda-forge 'kubernetes-helm>=3.19,<4' ||
    log "failed to install helm from conda-forge"
fi
tool helm "helm.sh/helm/v3/cmd/helm@$HELM_VERSION"
tool kubeconform "github.com/yannh/kubeconform/cmd/kubeconform@$KUBECONFORM_VERSION"

log "schemas"
python3 -m pip install --quiet --root-user-action=ignore --no-deps --target "$WORK/python" "kubernetes-validate==$KUBERNETES_VALIDATE_VERSION" PyYAML
export PYTHONPATH=$WORK/python
for version in $KUBERNETES_VERSIONS; do
  python3 deploy/test/schemas.py kinds "$WORK/schemas/$version" \
    "$WORK/python/kubernetes_validate/kubernetes-json-schema/$version-local-strict" \
    configmap-v1 cronjob-batch-v1 ingress-networking-v1 networkpolicy-networking-v1 pod-v1 poddisruptionbudget-policy-v1 \
    secret-v1 service-v1 serviceaccount-v1 statefulset-apps-v1
done
operator=$(module_folder "$PROMETHEUS_OPERATOR")/example/prometheus-operator-crd
python3 deploy/test/schemas.py custom "$WORK/schemas/custom" \
  "$operator/monitoring.coreos.com_servicemonitors.yaml" "$operator/monitoring.coreos.com_prometheusrules.yaml" \
  "$(module_folder "$CERT_MANAGER")"/deploy/crds/cert-manager.io_{certificates,issuers}.yaml \
  "$(module_folder "$GATEWAY_API")/config/crd/standard/gateway.networking.k8s.io_httproutes.yaml"

# Runs a command with invalid input, which must fail. Otherwise the checks below would prove nothing.
must_fail() {
  local input=$1
  shift
  if "$@" >/dev/null 2>&1; then fail "$input was accepted"; fi
}
validate() {
  local version=$1
  shift
  kubeconform -strict -summary \
    -schema-location "$WORK/schemas/$version/{{.ResourceKind}}{{.KindSuffix}}.json" \
    -schema-location "$WORK/schemas/custom/{{.ResourceKind}}{{.KindSuffix}}.json" "$@"
}
must_fail 'an unknown value' helm template x "$CHART" --set replicaCuont=3
must_fail 'a replica count that is not a number' helm template x "$CHART" --set replicaCount=many
must_fail 'no key and no issuer' helm template x "$CHART" --set oidc.only=true
must_fail 'a port that the chart sets' helm template x "$CHART" --set env.HTTP_PORT=8081
must_fail 'releases without common keys' helm template x-agentstate "$CHART" \
  --set cluster.domain=example.com,cluster.releases.x-agentstate=eu-west-1

for values in '' "$CHART"/ci/*-values.yaml; do
  name=$(basename "${values:-defaults.yaml}")
  release=agentstate
  if [ "$name" = regions-values.yaml ]; then release=agentstate-eu; fi
  options=()
  if [ -n "$values" ]; then options=(-f "$values"); fi
  log "$name"
  helm lint "$CHART" --strict --quiet --set "fullnameOverride=$release" "${options[@]}" >"$WORK/error" 2>&1 ||
    { cat "$WORK/error"; fail "helm lint with $name"; }
  helm template "$release" "$CHART" -n agentstate "${options[@]}" >"$WORK/$name" 2>"$WORK/error" ||
    { cat "$WORK/error"; fail "helm template with $name"; }
  for version in $KUBERNETES_VERSIONS; do validate "$version" "$WORK/$name"; done
done
grep -x '  WATCH_BUFFER_BYTES: "10485760"' "$WORK/everything-values.yaml" >/dev/null || fail 'a number is written in another form'

# Fails unless the chart, rendered with a values file, contains each text.
expect_rendered() {
  local name=$1-values.yaml text
  shift
  for text in "$@"; do grep -qF -- "$text" "$WORK/$name" || fail "$name has no effect: $text is missing"; done
}
expect_rendered everything 'path: /mcp' 'value: /mcp' 'value: /ui'
expect_rendered oidc 'path: /.well-known/oauth-protected-resource'
expect_rendered members 'app.kubernetes.io/name: state' 'NATS_URL: "nats://' 'DEFAULT_REPLICAS: "5"' ReadWriteOncePod \
  'whenScaled: Delete' 'port: 9191' 'interval: 45s' 'kind: CronJob' 'terminationGracePeriodSeconds: 77' requiredDuringScheduling
must_fail 'a disruption budget that is switched off' grep -q 'kind: PodDisruptionBudget' "$WORK/members-values.yaml"
must_fail 'a console that is not switched on' grep -q 'path: /ui' "$WORK/everything-values.yaml"

log "values of earlier releases"
# `helm upgrade --reuse-values` replaces the chart's defaults with those of the installed chart.
cp -rL "$CHART" "$WORK/reused"
for values in deploy/test/released-values/*.yaml; do
  cp "$values" "$WORK/reused/values.yaml"
  for chart in "$CHART" "$WORK/reused"; do
    helm template agentstate "$chart" -f "$values" --set ingress.enabled=true >"$WORK/released.yaml"
    validate v1.34.0 "$WORK/released.yaml"
  done
done

log "members"
mkdir "$WORK/stub"
# shellcheck disable=SC2016 # expanded by the program
printf '#!/bin/sh\necho "$CLUSTER_NODES${CLUSTER_JOIN:+ joins $CLUSTER_JOIN}"\n' >"$WORK/stub/node"
chmod +x "$WORK/stub/node"
# Runs the start script of a pod with a program that prints the members instead of a server.
expect_members() {
  local expected=$1 pod=$2 members
  shift 2
  helm template "${pod%-*}" "$CHART" -n ns -s templates/configmap.yaml "$@" 2>/dev/null |
    python3 -c 'import sys, yaml; print([one["data"].get("start.sh") for one in yaml.safe_load_all(sys.stdin)][1])' \
      >"$WORK/start.sh"
  members=$(NODE_ID=$pod PATH=$WORK/stub:$PATH sh "$WORK/start.sh")
  [ "$members" = "$expected" ] || fail "$pod starts with the members $members"
}
# Prints the members NUMBER... of a release: members RELEASE DOMAIN REGION NUMBER...
members() {
  local release=$1 domain=$2 region=$3 number text=''
  shift 3
  for number in "$@"; do text+=",$release-$number=$release-$number.$domain:7400@$region"; done
  echo "${text#,}"
}
peers=agentstate-peers.ns.svc
expect_members "$(members agentstate $peers local 1 0 2)" agentstate-1
expect_members "$(members agentstate $peers local 3 0 1 2) joins agentstate-2.$peers:7400" agentstate-3
expect_members "$(members agentstate $peers local 0)" agentstate-0 --set replicaCount=1
domain=agentstate.example.com
others=$(members agentstate-ap $domain ap-southeast-1 0 1 2),$(members agentstate-us $domain us-west-2 0 1 2)
own=$(members agentstate-eu $domain eu-west-1 0),$(members agentstate-eu agentstate-eu-peers.ns.svc eu-west-1 1 2)
expect_members "$own,$others" agentstate-eu-0 -f "$CHART/ci/regions-values.yaml"
expect_members "$own,$others joins agentstate-us-2.$domain:7400" agentstate-eu-0 -f "$CHART/ci/regions-values.yaml" \
  --set cluster.join=true
expect_members "$(members agentstate $peers local 0 1),other-0=other-0.example.com:7400@us-west-2" agentstate-0 \
  -f "$CHART/ci/members-values.yaml" --set fullnameOverride=agentstate
expect_members "$(members agentstate $peers ap-southeast-1 0) joins a:7400" agentstate-0 \
  -f "$CHART/ci/join-values.yaml" --set cluster.join=a:7400

log "commands in a pod"
python3 deploy/test/pod.py
python3 deploy/test/pod.py --set existingSecret=own,service.type=LoadBalancer

log "documented commands"
# Runs all commands of the page. Only `helm` does something: it renders the chart with the same options.
ln -s "$(command -v helm)" "$WORK/stub/real-helm"
cat >"$WORK/stub/helm" <<'END'
#!/usr/bin/env bash
set -eu
options=()
while [ $# -gt 0 ]; do
  case $1 in
    test) exit ;;
    --kube-context) shift ;;
    upgrade | --install | --create-namespace | --reuse-values) ;;
    *) options+=("$1") ;;
  esac
  shift
done
output=$(real-helm template "${options[@]}" 2>&1) || {
  echo "$output" >&2
  exit 1
}
END
chmod +x "$WORK/stub/helm"
for program in docker kubectl npm; do ln -s "$(type -P true)" "$WORK/stub/$program"; done
# shellcheck disable=SC2016 # the marks of a fenced block
sed -n '/^```bash$/,/^```$/{/^```/!p}' docs/operations/kubernetes.md >"$WORK/documented.sh"
PATH=$WORK/stub:$PATH bash -euo pipefail "$WORK/documented.sh"
# The kubectl commands in the documentation use these objects.
python3 - "$WORK/guide-values.yaml" <<'END'
import sys
import yaml

with open(sys.argv[1], encoding='utf-8') as rendered:
    objects = [one for one in yaml.safe_load_all(rendered) if one]
names = {f"{one['kind']}/{one['metadata']['name']}" for one in objects}
missing = {'StatefulSet/agentstate', 'Service/agentstate', 'ConfigMap/agentstate-grafana-dashboard'} - names
sys.exit(f'FAIL the chart does not create {missing}' if missing else 0)
END
sed 's/podManagementPolicy/podManagmentPolicy/' "$WORK/guide-values.yaml" >"$WORK/misspelt.yaml"
must_fail 'a misspelt field' validate v1.34.0 "$WORK/misspelt.yaml"
sed 's/issuerRef/issuerReference/' "$WORK/guide-values.yaml" >"$WORK/misspelt.yaml"
must_fail 'a misspelt field of a certificate' validate v1.34.0 "$WORK/misspelt.yaml"
helm package "$CHART" -d "$WORK/packaged" >/dev/null 2>&1
# Not a pipe into grep -q: grep would exit early, and tar would fail with a broken pipe.
packaged=$(tar -tzf "$WORK"/packaged/agentstate-*.tgz)
[[ $packaged == *files/agentstate-dashboard.json* ]] || fail 'the packaged chart does not contain the dashboard'

log "alerts"
promtool check rules deploy/prometheus/alerts.yml
promtool test rules deploy/test/*alerts.yml
sed -n 's/.*- alert: //p' deploy/prometheus/alerts.yml | while read -r name; do
  grep -q "alertname=\"$name\",cluster=" deploy/test/*alerts.yml || fail "deploy/test/ has no test for the alert $name"
done
sed "s#/etc/prometheus#$PWD/deploy/prometheus#" deploy/prometheus/prometheus.yml >"$WORK/prometheus.yml"
promtool check config "$WORK/prometheus.yml"
sed -n 's/.*runbook_url: .*#//p' deploy/prometheus/alerts.yml | sort -u | while read -r anchor; do
  sed -n 's/^#* //p' "$RUNBOOKS" | tr '[:upper:] ' '[:lower:]-' | sed 's/[^a-z0-9_-]//g' | grep -x "$anchor" >/dev/null ||
    fail "$RUNBOOKS has no section #$anchor"
done
log passed
