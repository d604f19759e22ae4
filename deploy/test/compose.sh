#!/usr/bin/env bash
# Tests the images and both Compose files with real containers: `npm run test:compose`.
#
# - Builds the images.
# - Runs a single node as in the quick start, also with TLS. Takes a snapshot and restores it.
# - Starts three nodes and NATS, writes to one node and reads from the others. Kills a container, disconnects another
#   from the network, and checks that the cluster continues and recovers.
# - Runs the operators' documented commands for Docker word for word: install, restore, upgrade.
#
# The first line of output names the folder with the logs. The test reaches the containers through ports published on
# 127.0.0.1. Exit code 77 means that the machine has no container engine and can't install or start one; see engine.sh.
set -Eeuo pipefail
cd "$(dirname "$0")/../.."

WORK=$(mktemp -d -t agentstate-compose.XXXXXX)
LOGS=${COMPOSE_TEST_LOGS:-$WORK/logs}
mkdir -p "$LOGS"
PROJECT=agentstate-test-$$
NODE_IMAGE=$(sed -n 's/^ARG NODE_IMAGE=//p' Dockerfile)
NATS_IMAGE=$(sed -n 's/.*NATS_IMAGE:-\([^}]*\)}.*/\1/p' docker-compose.cluster.yml)
SERVER_IMAGE=agentstate-server:test
CLI_IMAGE=agentstate-cli:test
IMAGE_BYTES_MAX=350000000
# Limit for the files added to the base image. The total above leaves room for node:24-bookworm-slim, which has about
# 230 MB; a base image built by this test is smaller.
ADDED_BYTES_MAX=110000000
# shellcheck source=deploy/test/engine.sh
. deploy/test/engine.sh

finish() {
  local code=$?
  trap '' INT TERM
  trap - ERR
  set +e
  CALL_SECONDS_MAX=20
  if docker info >/dev/null 2>&1; then
    compose logs --no-color >"$LOGS/containers.log" 2>&1
    compose down --volumes --timeout 5 >"$LOGS/down.log" 2>&1
    single logs --no-color >"$LOGS/single.log" 2>&1
    single down --volumes --timeout 5 >>"$LOGS/down.log" 2>&1
    if [ -d "$WORK/reader" ]; then
      remove_started
      reader down --volumes
      reader -f docker-compose.cluster.yml down --volumes
    fi
    docker rm --force --volumes "$PROJECT-quickstart"
    docker volume rm "$PROJECT-quickstart"
    docker network rm "$PROJECT"
    # A separate daemon is removed with all its images.
    [ -n "$daemon" ] || docker image rm --force "$SERVER_IMAGE" "$CLI_IMAGE" "${built_images[@]}"
  fi >/dev/null 2>&1
  stop_engine
  find "$WORK" -mindepth 1 -maxdepth 1 ! -name logs -exec rm -rf {} +
  rmdir "$WORK" 2>/dev/null
  case $code in
    0) log "passed in $SECONDS s; logs in $LOGS" ;;
    "$LEFT_OUT") ;;
    *)
      tail -n 25 "$LOGS"/*.log >&2
      echo "FAIL: logs in $LOGS" >&2
      ;;
  esac
  exit "$code"
}
trap finish EXIT
trap 'exit 143' INT TERM
trap 'echo "FAIL line $LINENO: $BASH_COMMAND" >&2' ERR

# Passes this machine's npm settings and certificates as secrets, which are not stored in a layer.
build_images() {
  local secrets=() npmrc ca target bytes added_bytes
  npmrc=$(npm config get userconfig)
  ca=${NODE_EXTRA_CA_CERTS:-$(npm config get cafile)}
  if [ -f "$npmrc" ]; then secrets+=(--secret "id=npmrc,src=$npmrc"); fi
  if [ -f "$ca" ]; then secrets+=(--secret "id=ca,src=$ca"); fi
  for target in server cli; do
    log "building agentstate-$target"
    DOCKER_BUILDKIT=1 docker build --progress=plain --network=host "${secrets[@]}" \
      --target "agentstate-$target" -t "agentstate-$target:test" . >"$LOGS/build-$target.log" 2>&1
    bytes=$(docker image inspect -f '{{.Size}}' "agentstate-$target:test")
    added_bytes=$((bytes - $(docker image inspect -f '{{.Size}}' "$NODE_IMAGE")))
    log "agentstate-$target: $((bytes / 1000000)) MB, of which $((added_bytes / 1000000)) MB added to the base"
    [ "$bytes" -lt "$IMAGE_BYTES_MAX" ] || fail "agentstate-$target is larger than $IMAGE_BYTES_MAX bytes"
    [ "$added_bytes" -lt "$ADDED_BYTES_MAX" ] || fail "agentstate-$target adds more than $ADDED_BYTES_MAX bytes to its base"
    [ "$(docker image inspect -f '{{.Config.User}}' "agentstate-$target:test")" = 10001:10001 ] ||
      fail "agentstate-$target runs as root"
  done
  [ "$(docker image inspect -f '{{json .Config.Healthcheck.Test}}' "$SERVER_IMAGE")" = '["CMD","node","/app/bin/agentstate","health"]' ] ||
    fail 'the image has no healthcheck'
}

compose() { docker_compose -p "$PROJECT" --env-file "$WORK/env" -f docker-compose.cluster.yml "$@"; }
single() { docker_compose -p "$PROJECT-single" --env-file "$WORK/env.single" -f "$WORK/docker-compose.yml" "$@"; }
# Runs an offline command of the CLI, optionally with the volume of a stopped node. Some commands need a writable /tmp.
cli() { docker run --rm --network none --read-only --tmpfs /tmp "$@"; }

# Prints the container id of a service in either Compose file.
container() {
  docker ps -aq --filter "label=com.docker.compose.service=$1" --filter "label=com.docker.compose.oneoff=False" \
    --filter "name=$PROJECT"
}
url() { echo "http://127.0.0.1:$(docker port "$1" "${2:-8080}/tcp" | head -n 1 | sed 's/.*://')"; }
object() { echo "$(url "$(container "$1")")/v1/agent%3A%2F%2Fdemo/objects/$2"; }
put() { curl -sS --fail -m 5 -X PUT -H "authorization: Bearer $TOKEN" -H 'content-type: application/json' -d "{\"body\":$3}" "$(object "$1" "$2")"; }
get() { curl -sS --fail -m 5 -H "authorization: Bearer $TOKEN" "$(object "$1" "$2")"; }
has() { get "$1" "$2" | grep -F "\"body\":$3" >/dev/null; }
is_healthy() { [ "$(docker inspect -f '{{.State.Health.Status}}' "$1")" = healthy ]; }
healthy() { is_healthy "$(container "$1")"; }
ready() { curl -sS --fail -m 5 "$(url "$(container "$1")")/ready"; }
reports_not_ready() { [ "$(curl -sS -m 5 -o /dev/null -w '%{http_code}' "$(url "$(container "$1")")/ready")" = 503 ]; }
stopped_cleanly() {
  local code
  code=$(docker inspect -f '{{.State.ExitCode}}' "$(container "$1")")
  [ "$code" = 0 ] || fail "$1 stopped with exit code $code"
}

# Checks the hardening of a running node: no root user, no capabilities, only /data and /tmp are writable, and no extra
# programs for the healthcheck.
check_hardening() {
  local id
  id=$(container "$1")
  [ "$(docker inspect -f '{{.HostConfig.ReadonlyRootfs}} {{.HostConfig.CapDrop}} {{.HostConfig.SecurityOpt}}' "$id")" = \
    'true [ALL] [no-new-privileges:true]' ] || fail "$1 has more privileges than it needs"
  docker exec "$id" /bin/sh -c '[ "$(stat -c %u /proc/1)" = 10001 ]' || fail "$1 runs as root"
  docker exec "$id" /bin/sh -c 'touch /data/probe /tmp/probe && rm /data/probe /tmp/probe' ||
    fail "$1 cannot write to /data and /tmp"
  grep -Eq '^[^ ]+ / [^ ]+ ro[, ]' "/proc/$(docker inspect -f '{{.State.Pid}}' "$id")/mounts" ||
    fail "the root file system of $1 is writable"
  ! docker exec "$id" /bin/sh -c 'command -v curl wget' >/dev/null || fail 'the image contains curl or wget'
}

# Starts a node with `docker run` as in the quick start, with additional options.
run_one_node() {
  docker run -d --name "$PROJECT-quickstart" --network "$PROJECT" -p 127.0.0.1::8080 -p 127.0.0.1::9090 -e DATA_DIR=/data \
    -e REGION=us-west-2 -e CAP_KEY_ACTIVE_ID=active -e CAP_KEY_ACTIVE="$KEY" -v "$PROJECT-quickstart:/data" "$@" \
    "$SERVER_IMAGE" >/dev/null
}

test_docker_run() {
  log 'one node: docker run'
  run_one_node
  wait_for 60 'the node to be ready' curl -sS --fail "$(url "$PROJECT-quickstart")/ready"
  curl -sS --fail "$(url "$PROJECT-quickstart" 9090)/metrics" | grep '^watch_' >"$LOGS/watch-metrics.log"
  docker rm --force "$PROJECT-quickstart" >/dev/null

  log 'one node: TLS with client certificates'
  local tls=$WORK/tls name https
  mkdir "$tls"
  openssl req -x509 -newkey rsa:2048 -nodes -days 1 -subj /CN=authority -keyout "$tls/ca-key.pem" -out "$tls/ca.pem" 2>"$LOGS/openssl.log"
  for name in server client; do
    openssl req -x509 -newkey rsa:2048 -nodes -days 1 -subj "/CN=$name" -addext 'subjectAltName=IP:127.0.0.1' \
      -addext 'basicConstraints=critical,CA:FALSE' -CA "$tls/ca.pem" -CAkey "$tls/ca-key.pem" \
      -keyout "$tls/$name-key.pem" -out "$tls/$name.pem" 2>>"$LOGS/openssl.log"
  done
  chmod 644 "$tls"/*
  openssl x509 -in "$tls/server.pem" -text -noout | grep -F 'IP Address:127.0.0.1' >/dev/null || fail 'the certificate does not name the host'
  run_one_node -v "$tls:/tls:ro" -e TLS_CERT_PATH=/tls/server.pem -e TLS_KEY_PATH=/tls/server-key.pem -e TLS_CLIENT_CA_PATH=/tls/ca.pem
  https=$(url "$PROJECT-quickstart" | sed 's/^http:/https:/')
  wait_for 60 'the node to respond to a client with a certificate' \
    curl -sS --fail --cacert "$tls/ca.pem" --cert "$tls/client.pem" --key "$tls/client-key.pem" "$https/health"
  curl -sS --fail -k --cert "$tls/client.pem" --key "$tls/client-key.pem" "$https/ui/console.js" >/dev/null
  curl -sS --fail -k "$(url "$PROJECT-quickstart" 9090 | sed 's/^http:/https:/')/health" >/dev/null
  if curl -sS -k "$https/health" >/dev/null 2>&1; then fail 'the node accepted a client without a certificate'; fi
  wait_for 60 'the healthcheck to pass with TLS' is_healthy "$PROJECT-quickstart"
  docker rm --force "$PROJECT-quickstart" >/dev/null
}

test_one_node() {
  local admin taken snapshot
  log 'one node: Compose'
  if docker volume inspect agentstate-data >/dev/null 2>&1; then fail 'the volume agentstate-data already exists, and this test would overwrite it'; fi
  sed "s#REPLACE_BASE64_KEY#$KEY#" docker-compose.yml >"$WORK/docker-compose.yml"
  single up -d --no-build >"$LOGS/up-single.log" 2>&1
  wait_for 60 'the node to be healthy' healthy agentstate
  wait_for 60 'the node to be ready' ready agentstate
  check_hardening agentstate
  TOKEN=$(single exec -T agentstate node /app/bin/agentstate token mint --ns agent://demo --ops PUT,GET,WATCH --ttl 12h)
  admin=$(cli -e CAP_KEY_ACTIVE="$KEY" "$CLI_IMAGE" token mint --ns admin://global --ops ADMIN)
  put agentstate task-1 '{"status":"running"}' >/dev/null
  curl -sS --fail -H "authorization: Bearer $TOKEN" -H 'content-type: application/json' \
    -H 'accept: application/json, text/event-stream' "$(url "$(container agentstate)")/mcp" \
    -d '{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"get","arguments":{"id":"task-1"}}}' |
    grep -F '"status":"running"' >/dev/null || fail 'the node does not serve MCP'

  log 'one node: snapshot, trim, restore'
  taken=$(curl -sS --fail -X POST -H "Authorization: Bearer $admin" "$(url "$(container agentstate)")/admin/snapshot")
  snapshot=$(sed -n 's/.*"snapshot_id":"\([^"]*\)".*/\1/p' <<<"$taken")
  curl -sS --fail -X POST -H "Authorization: Bearer $admin" \
    "$(url "$(container agentstate)" 9090)/admin/trim-wal?snapshot_id=$snapshot" >"$LOGS/trim.log"
  put agentstate task-1 '{"status":"lost"}' >/dev/null
  single stop >"$LOGS/stop-single.log" 2>&1
  stopped_cleanly agentstate
  single down >>"$LOGS/stop-single.log" 2>&1
  cli -v agentstate-data:/data "$CLI_IMAGE" restore --data-dir /data --snapshot-id "$snapshot" >"$LOGS/restore.log" 2>&1
  cli -v agentstate-data:/data "$CLI_IMAGE" admin dump --data-dir /data >"$LOGS/dump.log"
  head -n 10 "$LOGS/dump.log" | grep -F '"status":"running"' >/dev/null || fail 'the restored data differs from the snapshot'
  single up -d --no-build >>"$LOGS/up-single.log" 2>&1
  wait_for 60 'the restored node to return the object of the snapshot' has agentstate task-1 '{"status":"running"}'
  single down --volumes >>"$LOGS/stop-single.log" 2>&1
}

test_cluster() {
  local node status nodes=(node-1 node-2 node-3)
  log 'three nodes: start'
  compose up -d --no-build >"$LOGS/up.log" 2>&1
  for node in "${nodes[@]}"; do wait_for 90 "$node to be healthy" healthy "$node"; done
  for node in "${nodes[@]}"; do wait_for 60 "$node to be ready" ready "$node"; done
  check_hardening node-2
  TOKEN=$(cli --env-file "$WORK/env" "$CLI_IMAGE" token mint --ns agent://demo --ops PUT,GET,DELETE,WATCH --ttl 1h)

  log 'write to node-1, read from node-2 and node-3'
  wait_for 30 'a first write' put node-1 task-1 '{"n":1}'
  has node-2 task-1 '{"n":1}' || fail 'node-2 does not return the object written to node-1'
  has node-3 task-1 '{"n":1}' || fail 'node-3 does not return the object written to node-1'

  log 'node-1 is killed, the others continue'
  docker kill "$(container node-1)" >/dev/null
  wait_for 30 'a write without node-1' put node-2 task-2 '{"n":2}'
  has node-3 task-2 '{"n":2}' || fail 'node-3 does not return the object written to node-2'
  compose up -d --no-build >>"$LOGS/up.log" 2>&1
  wait_for 60 'node-1 to be ready again' ready node-1
  has node-1 task-2 '{"n":2}' || fail 'node-1 has not caught up'

  log 'node-3 is disconnected, the others continue, and it returns no stale data'
  docker network disconnect "${PROJECT}_cluster" "$(container node-3)"
  wait_for 30 'a write without node-3' put node-1 task-3 '{"n":3}'
  has node-2 task-3 '{"n":3}' || fail 'node-2 does not return the object written to node-1'
  # Its published port no longer works, so the request runs inside the container.
  status=$(docker exec "$(container node-3)" node -e "fetch('http://127.0.0.1:8080/v1/agent%3A%2F%2Fdemo/objects/task-1',
    { headers: { authorization: 'Bearer $TOKEN' } }).then(({ status }) => console.log(status))")
  case $status in 503 | 504) ;; *) fail "a node without a quorum returned status $status for a linearizable read" ;; esac
  log "node-3 returned status $status; reconnecting it"
  docker network connect --alias node-3 "${PROJECT}_cluster" "$(container node-3)"
  wait_for 60 'node-3 to be ready again' ready node-3
  wait_for 20 'node-3 to catch up' has node-3 task-3 '{"n":3}'

  log 'clean shutdown'
  compose stop >"$LOGS/stop.log" 2>&1
  for node in "${nodes[@]}"; do stopped_cleanly "$node"; done
}

# Prints the commands of a page that need Docker: those of the block with this number.
documented() {
  awk -v block="$2" '/^```$/ { shown = 0 } shown { print }
    /^<!-- docs-test: not run: needs (Docker|a container engine) -->$/ { marked = 1; count++ }
    /^```bash$/ { shown = marked && count == block; marked = 0 }' "$1"
}

# Runs such a block word for word in a copy of the project.
read_along() {
  local page=$1 block=$2 commands
  commands=$(documented "docs/operations/$page" "$block")
  [ -n "$commands" ] || fail "$page has no block $block for Docker"
  log "$page: $(head -n 1 <<<"$commands") …"
  (cd "$WORK/reader" && PATH="$PWD/shims:$PATH" timeout --foreground 240 bash -euo pipefail -c "$commands") >>"$LOGS/documents.log" 2>&1 ||
    fail "the commands of docs/operations/$page failed; see documents.log"
}

# The documented commands use fixed ports, names and tags.
prepare_reader() {
  local port version
  for port in 8080 8081 8082 8083 9090; do
    if (: <"/dev/tcp/127.0.0.1/$port") 2>/dev/null; then
      fail "port $port is in use, and the commands of the operators' pages need it"
    fi
  done
  mkdir -p "$WORK/reader/shims"
  git ls-files -z | tar --null --files-from=- -c | tar -x -C "$WORK/reader"
  # The images are already built, those for monitoring can't be pulled everywhere, and the separate daemon has no default
  # network. Old versions of Compose need -T without a terminal.
  cat >"$WORK/reader/shims/docker" <<'END'
#!/usr/bin/env bash
. deploy/test/engine.sh
arguments=()
for argument in "$@"; do
  [ "$argument" = --build ] || arguments+=("$argument")
  if [ "$1 $argument" = 'compose exec' ]; then arguments+=(-T); fi
done
case "$1 $*" in
  build*) ;;
  compose*' --profile monitoring '*) ;;
  compose*) docker_compose "${arguments[@]:1}" ;;
  run*' --rm '*) docker run --network none "${arguments[@]:1}" ;;
  run*) docker run --detach --network "$PROJECT" --label "$PROJECT" "${arguments[@]:1}" ;;
  *) docker "${arguments[@]}" ;;
esac
END
  chmod +x "$WORK/reader/shims/docker"
  version=$(sed -n 's/.*agentstate-server:\([0-9.]*\)}.*/\1/p' docker-compose.yml)
  docker tag "$SERVER_IMAGE" "agentstate-server:$version"
  docker tag "$CLI_IMAGE" "agentstate-cli:$version"
}

# Runs a command of Compose in the copy of the project, as its reader would.
reader() { (cd "$WORK/reader" && docker_compose "$@") >>"$LOGS/documents.log" 2>&1; }
remove_started() {
  local ids
  ids=$(docker ps -aq --filter "label=$PROJECT")
  # shellcheck disable=SC2086 # one word for each container
  [ -z "$ids" ] || docker rm --force --volumes $ids >/dev/null
}

test_documents() {
  local node image cluster=(-f docker-compose.cluster.yml)
  prepare_reader
  export PROJECT
  read_along install.md 1
  SNAPSHOT=$(cd "$WORK/reader" && shims/docker compose exec agentstate sh -c \
    'AGENTSTATE_TOKEN=$(node bin/agentstate token mint --ns admin://global --ops ADMIN) node bin/agentstate snapshot create')
  export SNAPSHOT
  read_along disaster-recovery.md 1
  reader down --volumes

  read_along install.md 2
  wait_for 60 'the node to be ready' curl -sS --fail http://localhost:8080/ready
  remove_started
  read_along configuration.md 1
  wait_for 60 'a put without a token' curl -sS --fail -X PUT -H 'content-type: application/json' -d '{"body":1}' \
    http://localhost:8080/v1/agent%3A%2F%2Fdemo/objects/task-1
  remove_started

  read_along install.md 3
  TOKEN=$(cli --env-file "$WORK/reader/.env" "$CLI_IMAGE" token mint --ns agent://demo --ops PUT,GET --ttl 1h)
  # These nodes have fixed ports.
  object() { echo "http://localhost:808${1#node-}/v1/agent%3A%2F%2Fdemo/objects/$2"; }
  wait_for 90 'a write before the upgrade' put node-1 task-1 '{"n":1}'
  image=agentstate-server:next
  docker tag "$SERVER_IMAGE" "$image"
  export AGENTSTATE_SERVER_IMAGE=$image
  read_along upgrade.md 1
  for node in node-1 node-2 node-3; do
    docker ps --format '{{.Names}} {{.Image}}' | grep "$node.* $image\$" >/dev/null || fail "$node was not upgraded"
    has "$node" task-1 '{"n":1}' || fail "$node lacks the object written before the upgrade"
  done
  unset AGENTSTATE_SERVER_IMAGE
  reader "${cluster[@]}" down --volumes
}

log "logs in $LOGS"
install_packages
start_engine
base_images "$NODE_IMAGE" "$NATS_IMAGE"
build_images

# The daemon chooses free ports, so that the test doesn't conflict with other programs.
npm run --silent keys -- --file "$WORK/env" >/dev/null
cat >>"$WORK/env" <<END
AGENTSTATE_SERVER_IMAGE=$SERVER_IMAGE
NODE_1_PORT=127.0.0.1:
NODE_2_PORT=127.0.0.1:
NODE_3_PORT=127.0.0.1:
END
cat >"$WORK/env.single" <<END
AGENTSTATE_SERVER_IMAGE=$SERVER_IMAGE
HTTP_PORT=127.0.0.1:
ADMIN_PORT=0
END
KEY=$(openssl rand -base64 32)
test_docker_run
test_one_node
test_cluster
test_documents
