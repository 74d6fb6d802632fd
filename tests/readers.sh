#!/usr/bin/env bash
# Runs consul-template, Prometheus and HAProxy against three servers. Each has to find an instance of a service, and then follow
# a change: a second instance appears, and the check of the first one fails.
#
# tests/readers.sh PATH-TO-QUORATE [deny]. With `deny`, ACLs deny by default, and each program has a token with its template from
# programs.md. Everything runs in namespaces of its own: the network has only loopback, and no process outlives the script.
#
# The programs have to be on the PATH: haproxy from Debian, consul-template from HashiCorp, and prometheus from conda-forge or its
# makers (Debian 12 builds it without consul_sd_configs).
set -euo pipefail

if [[ -z "${QUORATE_PROGRAMS_INSIDE:-}" ]]; then
    for needed in consul-template prometheus haproxy curl ip; do
        command -v "$needed" >/dev/null && continue
        echo "$needed is not on the PATH; the head of $0 says where to get it" >&2
        exit 1
    done
    QUORATE_PROGRAMS_INSIDE=1 exec unshare --net --map-root-user --pid --fork --kill-child "$0" "$(realpath "$1")" "${2:-}"
fi

ip link set lo up
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

acl='enabled = false' root=''
if [[ "$2" == deny ]]; then
    root=$(cat /proc/sys/kernel/random/uuid)
    acl="enabled = true, default_policy = \"deny\", tokens { initial_management = \"$root\" }"
fi

get() { curl --silent --noproxy '*' --max-time 10 "$@"; }
# put TOKEN SERVER PATH [BODY]
put() { get --fail --show-error -X PUT -H "X-Consul-Token: $1" "127.0.0.$2:8500/v1/$3" --data "${4:-}" >response; }

# token LINKS: creates a token, and prints its secret. Prints nothing without ACLs.
token() { [[ -z "$root" ]] || { put "$root" 1 acl/token "{$1}" && grep -o '"SecretID":"[^"]*' response | cut -d'"' -f4; }; }

# token_with NAME RULES: the same for a new policy.
token_with() {
    [[ -z "$root" ]] || put "$root" 1 acl/policy "{\"Name\": \"$1\", \"Rules\": \"${2//\"/\\\"}\"}"
    token "\"Policies\": [{\"Name\": \"$1\"}]"
}

# expect TEXT FUNCTION: waits until the function prints the text.
expect() {
    local began=$SECONDS seen
    until seen=$("$2" 2>&1) && [[ "$seen" == "$1" ]]; do
        if ((SECONDS - began > 60)); then
            printf 'FAILED %s: expected "%s", found "%s"\n' "$2" "$1" "$seen"
            tail -n 15 ./*.log
            exit 1
        fi
        sleep 0.2
    done
    printf 'ok %s: %s\n' "$2" "$1"
}

# Registers instance N at server N.
register() {
    put "$of_web" "$1" agent/service/register "{\"Name\": \"web\", \"Tags\": [\"metrics\"], \"Address\": \"127.0.1.$1\", \"Port\": 900$1,
        \"Check\": {\"TTL\": \"10m\", \"Status\": \"passing\"}}"
}

healthy_servers() { get -H "X-Consul-Token: $root" '127.0.0.1:8500/v1/health/service/consul?passing' | grep -o '"Service":"consul"' | wc -l; }
anonymous_read() { get --output /dev/null --write-out '%{http_code}' 127.0.0.1:8500/v1/kv/app/colour; }
rendered_template() { cat rendered; }
prometheus_targets() { get '127.0.0.1:9090/api/v1/targets?state=active' | grep -o '"instance":"[^"]*' | cut -d'"' -f4; }
haproxy_backends() { for _ in 1 2 3 4; do get 127.0.0.1:8080 && echo; done | sort -u; }

for n in 1 2 3; do
    "$1" agent -server -bootstrap-expect=3 -node="s$n" -bind="127.0.0.$n" -client="127.0.0.$n" -data-dir="s$n" \
        -retry-join=127.0.0.{1,2,3} -hcl="acl { $acl } disable_update_check = true" >"s$n.log" 2>&1 &
done
expect 3 healthy_servers

finds_web='service "web" { policy = "read" } node_prefix "s" { policy = "read" }'
of_web=$(token_with web 'service "web" { policy = "write" }')
of_operator=$(token_with operator 'key "app/colour" { policy = "write" }')
of_template=$(token '"TemplatedPolicies": [{"TemplateName": "builtin/consul-template", "TemplateVariables": {"Name": "app"}}]')
of_prometheus=$(token '"TemplatedPolicies": [{"TemplateName": "builtin/prometheus"}]')
if [[ -n "$root" ]]; then
    for n in 1 2 3; do
        of_agent=$(token "\"NodeIdentities\": [{\"NodeName\": \"s$n\", \"Datacenter\": \"dc1\"}]")
        put "$root" "$n" agent/token/agent "{\"Token\": \"$of_agent\"}"
    done
    put "$root" 3 agent/token/dns "{\"Token\": \"$(token_with dns "$finds_web")\"}"
fi
register 1
put "$of_operator" 1 kv/app/colour blue
[[ -z "$root" ]] || expect 403 anonymous_read

echo '{{ key "app/colour" }}{{ range service "web" }} {{ .Address }}:{{ .Port }}{{ end }}' >template
cat >prometheus.yml <<END
scrape_configs:
  - job_name: web
    consul_sd_configs:
      - {server: "127.0.0.2:8500", token: "$of_prometheus", tags: [metrics], refresh_interval: 1s}
    relabel_configs:
      - {source_labels: [__meta_consul_health], regex: passing, action: keep}
END
cat >haproxy.cfg <<'END'
global
    maxconn 100
defaults
    mode http
    timeout connect 1s
    timeout client 5s
    timeout server 5s
resolvers quorate
    nameserver s3 127.0.0.3:8600
    accepted_payload_size 8192
listen balancer
    bind 127.0.0.1:8080
    balance roundrobin
    server-template web 3 _web._tcp.service.consul resolvers quorate init-addr none
# The two instances. Each answers with its address.
frontend web
    bind 127.0.1.1:9001,127.0.1.2:9002
    http-request return content-type text/plain lf-string "%[dst]:%[dst_port]"
END
consul-template -consul-addr 127.0.0.1:8500 -consul-token "$of_template" -template template:rendered >consul-template.log 2>&1 &
prometheus --config.file prometheus.yml --storage.tsdb.path tsdb --web.listen-address 127.0.0.1:9090 >prometheus.log 2>&1 &
haproxy -db -f haproxy.cfg >haproxy.log 2>&1 &

expect 'blue 127.0.1.1:9001' rendered_template
expect 127.0.1.1:9001 prometheus_targets
expect 127.0.1.1:9001 haproxy_backends

register 2
put "$of_web" 1 agent/check/fail/service:web
put "$of_operator" 3 kv/app/colour green

expect 'green 127.0.1.2:9002' rendered_template
expect 127.0.1.2:9002 prometheus_targets
expect 127.0.1.2:9002 haproxy_backends
