// Command monitoring checks a dashboard against Grafana's own schema, and prints its queries as a
// file of rules, so that promtool can check them.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/cog/plugins"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/prometheus"
)

func must(err error) {
	// The SDK also reports success as an empty list of errors.
	if faults, isList := errors.AsType[cog.BuildErrors](err); isList && len(faults) == 0 {
		return
	}
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	plugins.RegisterDefaultPlugins()
	text, err := os.ReadFile(os.Args[1])
	must(err)
	// The strict reader finds unknown fields, but leaves the panels empty.
	must(new(dashboard.Dashboard).UnmarshalJSONStrict(text))
	var board dashboard.Dashboard
	must(json.Unmarshal(text, &board))
	must(board.Validate())
	var rules []map[string]string
	for _, panel := range board.Panels {
		for _, target := range panel.Panel.Targets {
			query := strings.ReplaceAll(target.(*prometheus.Dataquery).Expr, "$__rate_interval", "1m")
			rules = append(rules, map[string]string{"record": fmt.Sprint("query_", len(rules)), "expr": query})
		}
	}
	must(json.NewEncoder(os.Stdout).Encode(map[string]any{"groups": []any{map[string]any{"name": "panels", "rules": rules}}}))
}
