package generate

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v3"

	"github.com/millrace/millrace/server/security"
)

// The tests that need Helm are in internal/testing/charttest.

func filesOfChart(t *testing.T, version string) map[string][]byte {
	t.Helper()
	files, err := Chart{Version: version}.Files()
	must(t, err)
	return files
}

func defaultValues(t *testing.T) map[string]any {
	t.Helper()
	var values map[string]any
	must(t, yaml.Unmarshal(filesOfChart(t, "v1.0.0")["values.yaml"], &values))
	return values
}

func TestChartVersions(t *testing.T) {
	for _, c := range []struct{ program, chart, tag string }{
		{"v1.2.3", "1.2.3", "v1.2.3"},
		{"v1.2.3-14-gabc1234-dirty", "1.2.3-14-gabc1234-dirty", "v1.2.3-14-gabc1234-dirty"},
		{"v0.3.1-0.20261231040905-6a6d1c5e1234+dirty", "0.3.1-0.20261231040905-6a6d1c5e1234+dirty", "v0.3.1-0.20261231040905-6a6d1c5e1234_dirty"},
		{"0123456", "0.0.0+0123456", "0123456"},
		{"v1.2", "0.0.0+v1-2", "v1.2"},
		{"devel", "0.0.0+devel", "devel"},
		{"(devel)", "0.0.0+-devel-", "_devel_"},
	} {
		description := File{Text: filesOfChart(t, c.program)["Chart.yaml"]}
		chart := at(t, description, "version")
		tag := at(t, description, "appVersion")
		if chart != `"`+c.chart+`"` || tag != `"`+c.tag+`"` {
			t.Errorf("%s gives the chart %s and the tag %s, want %s and %s", c.program, chart, tag, c.chart, c.tag)
		}
	}
}

func TestSchemaAcceptsTheDefaultsAndNoUnknownValue(t *testing.T) {
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(filesOfChart(t, "v1.0.0")["values.schema.json"]))
	must(t, err)
	compiler := jsonschema.NewCompiler()
	must(t, compiler.AddResource("values.schema.json", document))
	schema, err := compiler.Compile("values.schema.json")
	must(t, err)

	must(t, schema.Validate(defaultValues(t)))

	for _, section := range []string{"", "image", "storage", "security", "apply", "connectors", "resources"} {
		values := defaultValues(t)
		target := values
		if section != "" {
			target = values[section].(map[string]any)
		}
		target["mistyped"] = true

		if schema.Validate(values) == nil {
			t.Errorf("the section %q accepts an unknown value", section)
		}
	}
}

func TestTemplatesUseExactlyTheDeclaredValues(t *testing.T) {
	used := map[string]bool{}
	reference := regexp.MustCompile(`\.[Vv]alues\.(\w+)`)
	for name, text := range filesOfChart(t, "v1.0.0") {
		if !strings.HasPrefix(name, "templates/") {
			continue
		}
		for _, match := range reference.FindAllSubmatch(text, -1) {
			used[string(match[1])] = true
		}
	}

	for name := range defaultValues(t) {
		if !used[name] {
			t.Errorf("no template reads the value %s", name)
		}
		delete(used, name)
	}
	for name := range used {
		t.Errorf("values.yaml lacks %s, which a template reads", name)
	}
}

func TestChartHasTheSettingsOfSecurityInit(t *testing.T) {
	dir := security.Dir(filepath.Join(t.TempDir(), "secure"))
	brokers, err := security.Plan([]string{"localhost"}, security.Layout{})
	must(t, err)
	must(t, dir.Init(brokers...))
	text, err := os.ReadFile(dir.ConfigFile(1))
	must(t, err)

	var config struct {
		Settings map[string]string `yaml:"broker-config"`
	}
	must(t, yaml.Unmarshal(text, &config))
	if len(config.Settings) == 0 {
		t.Fatalf("no settings in:\n%s", text)
	}

	template := string(filesOfChart(t, "v1.0.0")["templates/_broker.tpl"])
	for key, value := range config.Settings {
		if !strings.Contains(template, fmt.Sprintf("%q %q", key, value)) {
			t.Errorf("the chart does not set %s to %s", key, value)
		}
	}
}
