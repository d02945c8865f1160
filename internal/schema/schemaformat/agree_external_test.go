//go:build external

package schemaformat

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"testing"
)

const fastavro = "fastavro==1.16.0"

var ecmaDialect = dialect{
	atoms:      commonAtoms + `[^] \u0061 \u{1F600} \ud83d\ude00 [\u00e0-\u{1F600}] \cJ [\b] \0 \v \/ [[] \p{Script=Latin} [^\P{gc=Lu}] [^\W\d]`,
	repeats:    commonRepeats + `{02} {0,01}`,
	groups:     `( (?: (?= (?! (?<= (?<!`,
	characters: "aaaabbbA1é😀 \n.-[\r\v\b\x00\u0085\u00a0\u2028\u3000\ufeff",
}

// ask gives a program its cases as JSON, and returns its result for each.
func ask[Result, Case any](t *testing.T, program *exec.Cmd, cases []Case) (results []Result) {
	input, err := json.Marshal(cases)
	wantError(t, err, "")

	var failure bytes.Buffer
	program.Stdin = bytes.NewReader(input)
	program.Stderr = &failure
	output, err := program.Output()
	if err != nil {
		t.Fatalf("%v, which needs Node 26 or Python 3.14 on the PATH: %v\n%s", program, err, &failure)
	}

	wantError(t, json.Unmarshal(output, &results), "")
	if len(results) != len(cases) {
		t.Fatalf("%d results for %d cases", len(results), len(cases))
	}
	return results
}

func TestExternalPatternsAgreeWithNode(t *testing.T) {
	type patternCase struct {
		Source string
		Texts  []string
	}

	// The first cases try each character up to the last kind of white space.
	var characters []string
	for r := range rune(0x3002) {
		characters = append(characters, string(r))
	}
	cases := []patternCase{{`\s`, characters}, {`[\S]`, characters}, {`.`, characters}}
	for seed := range seeds(400) {
		source, texts := ecmaDialect.sample(seed)
		cases = append(cases, patternCase{source, texts})
	}

	for i, want := range ask[[]bool](t, exec.Command("node", "testdata/match.mjs"), cases) {
		if !wantMatches(t, cases[i].Source, cases[i].Texts, want) {
			t.Errorf("%s is unchecked", cases[i].Source)
		}
	}
}

func TestExternalAvroAgreesWithFastavro(test *testing.T) {
	dir := test.TempDir()
	out, err := exec.Command("python3", "-m", "pip", "install", "--quiet", "--target", dir, fastavro).CombinedOutput()
	if err != nil {
		test.Fatalf("install %s, which needs Python 3.14 and pip: %v\n%s", fastavro, err, out)
	}

	type avroCase struct {
		Schema, Shown string
		Payloads      [][]byte
	}
	var cases []avroCase
	for seed := range seeds(200) {
		generated := randomAvro(seed)
		s := mustParse(test, avroText(generated.text))
		r := seeded(seed)

		// A consumer must be able to read all that validation passes, also if it was damaged on the way.
		payload := []byte(generated.value())
		for _, data := range [][]byte{payload, mutated(r, payload), mutated(r, payload), mutated(r, payload)} {
			if t := (trial{test, s, data}); t.validate() == nil {
				shown, encoded := t.wantTakenBack(Options{})
				cases = append(cases, avroCase{generated.text, string(shown), [][]byte{data, encoded}})
			}
		}
	}

	python := exec.Command("python3", "-X", "utf8", "testdata/read_avro.py")
	python.Env = append(os.Environ(), "PYTHONPATH="+dir)
	for i, difference := range ask[string](test, python, cases) {
		if difference != "" {
			test.Fatalf("%s\n%q", difference, cases[i])
		}
	}
}
