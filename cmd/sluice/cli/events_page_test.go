package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/proc"
)

func TestEventSourcingPage(t *testing.T) { runPage(t, "event-sourcing.md", 20) }

func TestABackupSaysThatItLacksTheKeysOfPersonalData(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.page([]string{"sluice", "connector", "create", "people", "connector.class=EventStore", "events.partitions=2",
		"events.personal.secret=" + strings.Repeat("k", 32), "events.model={person: {personal: [name], events: {Named: }}}"})
	s.until("events append people person P1 Named name=Ana", "Named")

	proc.Eventually(t, time.Minute, "the warning", func() (bool, string) {
		text := s.page([]string{"sluice", "backup", s.table(""), filepath.Join(s.dir, "backup")})
		return strings.Contains(text, "does not contain the keys of the personal data in event store people"), text
	})
}

// runPage executes the commands of a page one after the other, and compares the output with that of the page, where …
// matches any text.
func runPage(t *testing.T, name string, minCommands int) {
	page, err := os.ReadFile(filepath.Join(docs, name))
	if err != nil {
		t.Fatal(err)
	}

	o, _ := newOperator(t)
	t.Chdir(t.TempDir())
	models := regexp.MustCompile("(?s)```yaml\n(# (\\w+.yaml)\n.*?)```").FindAllSubmatch(page, -1)
	if len(models) == 0 {
		t.Fatalf("the page has %d models", len(models))
	}

	for _, model := range models {
		if err := os.WriteFile(string(model[2]), model[1], 0o644); err != nil {
			t.Fatal(err)
		}
	}

	day, ran := "", 0 // the time for the query of an earlier state on the page: after the first event
	for _, block := range regexp.MustCompile("(?s)```console\n(.*?)```").FindAllSubmatch(page, -1) {
		for _, step := range strings.Split("\n"+string(block[1]), "\n$ ")[1:] {
			line, want, _ := strings.Cut(strings.ReplaceAll(step, "\\\n", " "), "\n")
			sqlDay := strings.NewReplacer("T", " ", "Z", "").Replace(day)
			words := split(strings.NewReplacer("2026-03-01T12:00:00Z", day, "2026-03-01 12:00:00", sqlDay).Replace(line))
			var got string
			for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(100 * time.Millisecond) {
				got = o.page(words)
				if looksAs(got, want) || time.Now().After(deadline) || (words[0] == "curl" && strings.Contains(line, " -d ")) {
					break // tables exist a moment later, and nothing must be sent twice
				}
			}

			if !looksAs(got, want) {
				t.Errorf("%s\ngot %s\nbut the page shows %s", line, got, want)
			}
			ran++
			if day == "" && strings.Contains(line, "CreateCustomer") {
				day = time.Now().UTC().Format("2006-01-02T15:04:05.000000Z")
			}
		}
	}

	if ran < minCommands {
		t.Errorf("%d commands were run", ran)
	}
}

// page runs a command of a page.
func (o *operator) page(words []string) string {
	o.t.Helper()
	if words[0] == "sluice" {
		var out bytes.Buffer
		Main(Streams{In: strings.NewReader(""), Out: &out, Err: &out}, o.env, words[1:], "v1")
		return out.String()
	}

	method := http.MethodGet
	body := ""
	url := ""

	headers := http.Header{}
	for i := 1; i < len(words); i++ {
		switch w := words[i]; w {
		case "-d":
			i++
			method, body = http.MethodPost, words[i]
		case "-H":
			i++
			name, value, _ := strings.Cut(words[i], ": ")
			headers.Set(name, value)
		default:
			url = strings.Replace(w, "localhost:8083", o.url, 1)
		}
	}

	req, err := http.NewRequestWithContext(o.t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		o.t.Fatal(err)
	}

	req.Header = headers
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		o.t.Fatal(err)
	}
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	if err != nil {
		o.t.Fatal(err)
	}
	return string(text)
}

// split parts a line as a shell does.
func split(line string) []string {
	var words []string
	word := ""
	quote := rune(0)
	in := false

	escaped := false
	for _, c := range line {
		switch {
		case escaped:
			word, escaped = word+string(c), false
		case quote == '"' && c == '\\':
			escaped = true
		case quote != 0 && c == quote:
			quote = 0
		case quote == 0 && (c == '\'' || c == '"'):
			quote, in = c, true
		case quote == 0 && c == ' ':
			if in {
				words = append(words, word)
			}
			word, in = "", false
		default:
			word, in = word+string(c), true
		}
	}

	if in {
		words = append(words, word)
	}
	return words
}

// looksAs compares an answer with the output on a page: JSON by its members, and other text by its words.
func looksAs(got, shown string) bool {
	var is, as any
	if errors.Join(json.Unmarshal([]byte(got), &is), json.Unmarshal([]byte(shown), &as)) == nil {
		return alike(is, as)
	}
	words := strings.Fields(regexp.QuoteMeta(shown))
	pattern := strings.ReplaceAll(strings.Join(words, `\s+`), "…", ".*?")
	return len(words) == 0 || regexp.MustCompile(`(?s)^\s*`+pattern+`\s*$`).MatchString(got)
}

// alike compares JSON.
func alike(is, shown any) bool {
	switch x := shown.(type) {
	case string:
		return x == "…" || is == shown
	case map[string]any:
		m, ok := is.(map[string]any)
		for k, v := range x {
			ok = ok && alike(m[k], v)
		}
		return ok && len(m) == len(x)
	case []any:
		l, ok := is.([]any)
		for i, v := range x {
			ok = ok && i < len(l) && alike(l[i], v)
		}
		return ok && len(l) == len(x)
	}

	return is == shown
}
