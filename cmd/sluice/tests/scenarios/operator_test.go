package scenarios

import (
	"cmp"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/cmd/sluice/cli"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/expect"
)

// This file has the commands that talk to the node.

// result is what a program has printed, with its exit status.
type result struct {
	output string
	status int
}

// sluice runs the command line. With a final &, it returns once the request that the story holds has arrived.
func (f *fixture) sluice(args []string) result {
	if f.hasSiblings && slices.Contains(args, "rebuild") && !slices.Contains(args, "--") {
		args = f.forEachTopic(args)
	}
	if args[len(args)-1] != "&" {
		return f.runCommandLine(args)
	}

	f.startInBackground(args[:len(args)-1])
	f.awaitHold(nil)
	return result{}
}

// startInBackground runs the command line until finish is called.
func (f *fixture) startInBackground(args []string) {
	job := make(chan result, 1)
	f.job = job
	f.background.Go(func() { job <- f.runCommandLine(args) })
}

// forEachTopic spells out the properties of a rebuild for each topic, including one that has no rows yet. A story avoids that with --.
func (f *fixture) forEachTopic(args []string) (spelled []string) {
	for _, word := range args {
		if strings.Contains(word, "=") && !strings.HasPrefix(word, "topic.override.") && !strings.HasPrefix(word, "--") {
			for topic := range strings.SplitSeq(f.initial["topics"], ",") {
				spelled = append(spelled, config.OverrideKey(topic, word))
			}
		} else {
			spelled = append(spelled, word)
		}
	}

	return spelled
}

func (f *fixture) runCommandLine(args []string) result {
	if f.options["remote"] != "" {
		return f.runRemotely(args)
	}
	return f.runAgainst(f.nodeURL, args)
}

// runRemotely runs the command line as a script on another machine does, which must confirm what it reveals.
func (f *fixture) runRemotely(args []string) result { return f.runAgainst(f.nodeURL+":8083", args) }

func (f *fixture) runAgainst(url string, args []string) result {
	var output strings.Builder
	streams := cli.Streams{In: strings.NewReader(""), Out: &output, Err: &output}
	status := cli.Main(streams, []string{"SLUICE_URL=" + url, "HOME=" + f.dir}, args, "")
	return result{output.String(), status}
}

// finish waits for the command in the background.
func (f *fixture) finish([]string) result {
	select {
	case r := <-f.job:
		return r
	case <-time.After(3 * patience):
		f.t.Fatal("the command in the background does not end")
		return result{}
	}
}

// follow runs the commands that the last output has advised. args are their first words.
func (f *fixture) follow(args []string) (r result) {
	start := strings.Index(f.last.output, strings.Join(args, " "))
	if start < 0 {
		f.t.Fatalf("there is no advice to run %s in:\n%s", args, f.last.output)
	}

	advice := f.last.output[start:]
	for command := range strings.SplitSeq(advice[:strings.IndexAny(advice, "`\n")], " && ") {
		r = f.runRemotely(splitWords(command)[1:])
		if r.status != 0 {
			break
		}
	}
	return r
}

// request sends a request that must succeed. It waits for a node that is being restarted.
func (f *fixture) request(method, path string, body, answer any) {
	f.restarting.Lock()
	defer f.restarting.Unlock()

	p := f.process.Load()
	r := expect.Must(http.NewRequestWithContext(p.withStandIns(f.ctx), method, f.nodeURL+path, strings.NewReader(toJSON(body))))
	r.Header.Set("Content-Type", "application/json")
	response, err := p.node.Client().Do(r)
	f.must(err)
	defer response.Body.Close()

	text := expect.Must(io.ReadAll(response.Body))
	if response.StatusCode >= http.StatusBadRequest {
		f.t.Fatalf("%s %s: %s", method, path, text)
	}
	f.must(json.Unmarshal(text, answer))
}

func toJSON(value any) string { return string(expect.Must(json.Marshal(value))) }

// describeNotices lists the notices that lower the sink's health.
func (f *fixture) describeNotices([]string) string {
	var notices []apitypes.Notice
	f.request("GET", "/sluice/v1/connectors/"+sinkName+"/notices", nil, &notices)

	var lines []string
	for _, n := range notices {
		if !n.Information {
			lines = append(lines, strings.TrimSpace(n.Kind+" "+n.Table))
		}
	}
	return sortedLines(lines, "none")
}

// describeHealth lists the health of the tables at some paths.
func (f *fixture) describeHealth(paths []string) string {
	var words []string
	for _, path := range paths {
		var page struct{ Health string }
		f.request("GET", "/sluice/v1/tables/"+url.PathEscape(path), nil, &page)
		words = append(words, page.Health)
	}
	return strings.Join(words, " ")
}

// describeProperties lists the properties that differ from those at the start. An override that both topics have is shown without them.
func (f *fixture) describeProperties([]string) string {
	var now map[string]string
	f.request("GET", "/connectors/"+sinkName+"/config", nil, &now)

	names := maps.Clone(f.initial)
	maps.Copy(names, now)

	var lines []string
	for name := range names {
		value, isSet := now[name]
		if former, wasSet := f.initial[name]; value == former && isSet == wasSet {
			continue
		}

		plain := config.PlainKey(name)
		if now[config.OverrideKey("web", plain)] == now[config.OverrideKey("app", plain)] {
			name = plain
		}
		lines = append(lines, name+"="+value)
	}

	return sortedLines(lines, "as at the start")
}

// sortedLines joins the distinct lines, or returns a text that stands for none.
func sortedLines(lines []string, none string) string {
	slices.Sort(lines)
	return cmp.Or(strings.Join(slices.Compact(lines), "\n"), none)
}
