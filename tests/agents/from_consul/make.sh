#!/usr/bin/env bash
# Fills a new Consul server with invented data, and saves it as consul.snap next to this script.
# before.json is what `consul kv export` of Consul 1.7.3 prints for the same keys.
#
# The server has `acl.enabled`, and the token below as `acl.tokens.initial_management`.
# usage: make.sh URL
set -euo pipefail

url=$1/v1
id=00000000-aaaa-bbbb-cccc-00000000000
call() { curl -fsS -H "X-Consul-Token: ${id}1" -X "$1" "$url/$2" --data-binary "${3:-}"; }
field() { sed -E "s/.*\"$1\":\"([^\"]*)\".*/\1/"; }

for n in 1 2; do
    call PUT catalog/register '{"Node": "Db-'$n'", "Address": "192.0.2.'$n'", "NodeMeta": {"rack": "r'$n'"},
        "Service": {"Service": "db", "Port": 5432, "Tags": ["role-'$n'"], "Weights": {"Passing": 3, "Warning": 0}},
        "Check": {"CheckID": "up", "Name": "up", "ServiceID": "db", "Status": "passing",
            "Definition": {"TCP": "192.0.2.'$n':5432", "Interval": "90s"}}}'
done
call PUT catalog/register '{"Node": "Db-2", "SkipNodeUpdate": true,
    "Check": {"CheckID": "up", "Name": "up", "ServiceID": "db", "Status": "critical", "Output": "refused"}}'
call PUT catalog/register '{"Node": "edge", "Address": "edge.example.com", "Service": {"Service": "db-proxy", "Port": 21000,
    "Kind": "connect-proxy", "Proxy": {"DestinationServiceName": "db", "Config": {"limit": 5}}}}'

call PUT 'kv/app/binary?flags=18446744073709551615' $'\xff\xfe\x01'
call PUT kv/secret/key hidden
session=$(call PUT session/create '{"Node": "Db-1", "TTL": "1h", "NodeChecks": [], "ServiceChecks": [{"ID": "up"}]}' | field ID)
call PUT "kv/app/leader?acquire=$session" Db-1

call POST query '{"Name": "main", "Token": "'$id'1", "Service": {"Service": "db"}, "DNS": {"TTL": "7s"}}'
call POST query '{"Name": "bound", "Session": "'"$session"'", "Service": {"Service": "db", "Failover": {"NearestN": 2}}}'
# shellcheck disable=SC2016 # The variable is Consul's.
call POST query '{"Name": "any-", "Template": {"Type": "name_prefix_match"}, "Service": {"Service": "${name.suffix}"}}'

call PUT acl/policy '{"Name": "app", "Rules": "{\"key_prefix\": {\"app/\": {\"policy\": \"read\"}}}"}'
call PUT acl/role '{"Name": "reader", "Policies": [{"Name": "app"}], "NodeIdentities": [{"NodeName": "edge", "Datacenter": "dc1"}]}'
call PUT acl/token '{"SecretID": "'$id'2", "Roles": [{"Name": "reader"}]}'
call PUT acl/token '{"SecretID": "'$id'3", "ExpirationTTL": "1m",
    "TemplatedPolicies": [{"TemplateName": "builtin/service", "TemplateVariables": {"Name": "db"}}]}'
call PUT config '{"Kind": "service-defaults", "Name": "db", "Protocol": "tcp"}'
call PUT config '{"Kind": "proxy-defaults", "Name": "global", "Config": {"protocol": "tcp"}}'

call GET snapshot >"$(dirname "$0")/consul.snap"
