// Program grafana-check validates the dashboard files in its arguments against Grafana's published schema. It prints
// each unknown field and each field of the wrong type, including those in the options and queries of panels.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/heatmap"
	"github.com/grafana/grafana-foundation-sdk/go/prometheus"
	"github.com/grafana/grafana-foundation-sdk/go/stat"
	"github.com/grafana/grafana-foundation-sdk/go/timeseries"
)

// strict is a schema type that rejects unknown fields.
type strict interface{ UnmarshalJSONStrict([]byte) error }

// kind contains the schema types of a panel type: its options, and its custom field configuration, if it has one.
type kind struct {
	options func() strict
	fields  func() strict
}

// kinds lists the panel types of our dashboards. Any other type is an error.
var kinds = map[string]kind{
	"heatmap":    {func() strict { return &heatmap.Options{} }, func() strict { return &heatmap.FieldConfig{} }},
	"stat":       {func() strict { return &stat.Options{} }, nil},
	"timeseries": {func() strict { return &timeseries.Options{} }, func() strict { return &timeseries.FieldConfig{} }},
}

// panel contains the parts of a panel that the dashboard schema does not check strictly.
type panel struct {
	Title       string
	Type        string
	Options     json.RawMessage
	FieldConfig json.RawMessage
	Targets     []json.RawMessage
}

// custom returns the field configuration that is specific to the panel's type.
func (panel panel) custom() json.RawMessage {
	var config struct {
		Defaults struct{ Custom json.RawMessage }
	}
	// Ignore a type error here, because the strict check reports it.
	_ = json.Unmarshal(panel.FieldConfig, &config)
	return config.Defaults.Custom
}

// problems returns the schema violations in a dashboard, each with its location.
func problems(text []byte) []error {
	var found []error
	note := func(place string, err error) {
		// Some of the SDK's parsers return an empty error list instead of nil.
		if list := (cog.BuildErrors{}); errors.As(err, &list) && len(list) == 0 {
			return
		}
		if err != nil {
			found = append(found, fmt.Errorf("%s: %w", place, err))
		}
	}
	var ours struct{ Panels []panel }
	if err := json.Unmarshal(text, &ours); err != nil {
		return []error{err}
	}
	note("dashboard", new(dashboard.Dashboard).UnmarshalJSONStrict(text))
	if len(ours.Panels) == 0 {
		note("dashboard", fmt.Errorf("has no panels"))
	}
	for _, panel := range ours.Panels {
		if panel.Type == "row" {
			// A row is only a heading, which the dashboard's schema covers.
			continue
		}
		place := "panel " + panel.Title
		kind, known := kinds[panel.Type]
		if !known {
			note(place, fmt.Errorf("unsupported panel type %s", panel.Type))
			continue
		}
		note(place+", options", kind.options().UnmarshalJSONStrict(panel.Options))
		note(place+", fields", new(dashboard.FieldConfigSource).UnmarshalJSONStrict(panel.FieldConfig))
		if custom := panel.custom(); custom != nil && kind.fields == nil {
			note(place+", fields", fmt.Errorf("panel type %s does not accept a custom field configuration", panel.Type))
		} else if custom != nil {
			note(place+", fields", kind.fields().UnmarshalJSONStrict(custom))
		}
		for _, target := range panel.Targets {
			note(place+", query", new(prometheus.Dataquery).UnmarshalJSONStrict(target))
		}
	}
	return found
}

func main() {
	failed := len(os.Args) < 2
	for _, path := range os.Args[1:] {
		text, err := os.ReadFile(path)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			failed = true
			continue
		}
		for _, problem := range problems(text) {
			fmt.Fprintf(os.Stderr, "%s: %v\n", path, problem)
			failed = true
		}
	}
	if failed {
		os.Exit(1)
	}
}
