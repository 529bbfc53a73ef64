package cli

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/notice/phrase"
)

// The REST API refuses in the words of Kafka Connect, which its clients match. This file says the same to a person at a terminal.

const noTopics = "Must configure one of topics or topics.regex"

var (
	invalidValue = regexp.MustCompile(`(?s)^Invalid value (.*?) for configuration (\S+): (.*)$`)
	missingKey   = regexp.MustCompile(`^Missing required configuration "([^"]+)" which has no default value\.$`)
	unknownClass = regexp.MustCompile(`(?s)^Failed to find any class that implements Connector and which name matches (.*), available conn`)
	takenName    = regexp.MustCompile(`^Connector (.*) already exists$`)
	ownClass     = regexp.MustCompile(`[:,] (\w+) \((?:sink|source),`)
	listOfKeys   = regexp.MustCompile(`GET /connector-plugins/(\S+)/config`)
)

// plainRefusal returns the message of a refused request with its cause first and the way out last.
func plainRefusal(c *cobra.Command, message string) string {
	if _, list, ok := strings.Cut(message, " error(s):\n"); ok && strings.HasPrefix(message, "Connector configuration is invalid") {
		list, _, _ = strings.Cut(list, "\nYou can also find the above list")
		problems := strings.Split(list, "\n")
		if c.Name() == "put" && slices.Contains(problems, noTopics) && !c.Flags().Changed("patch") && !c.Flags().Changed("file") {
			return "put replaces the whole configuration, and this one has no topics; to change only these properties, add --patch"
		}
		return strings.Join(plainProblems(problems), "\n")
	}

	if m := unknownClass.FindStringSubmatch(message); m != nil {
		var classes []string
		for _, class := range ownClass.FindAllStringSubmatch(message, -1) {
			classes = append(classes, class[1])
		}
		return unknownName("connector.class", m[1], classes, "use one of "+strings.Join(classes, ", ")).Error()
	}

	if m := takenName.FindStringSubmatch(message); m != nil {
		return fmt.Sprintf("connector %s already exists; change it with `%s KEY=VALUE`", m[1],
			notice.Command("sluice", "connector", "put", m[1], "--patch"))
	}
	if strings.HasPrefix(message, "Connectors must be in the STOPPED state") && c.Flags().NArg() > 0 {
		name := c.Flags().Arg(0)
		return fmt.Sprintf("%s is not stopped, so its offsets cannot change; run `%s` first", name,
			notice.Command("sluice", "connector", "stop", name))
	}

	return message
}

// plainProblems returns the errors of a validation in plain words, without those that only follow from others.
func plainProblems(messages []string) (out []string) {
	for _, message := range messages {
		if text := plainProblem(message); text != "" && !slices.Contains(out, text) {
			out = append(out, text)
		}
	}

	if slices.ContainsFunc(out, func(text string) bool { return strings.Contains(text, "did you mean topics") }) {
		out = slices.DeleteFunc(out, func(text string) bool { return text == plainProblem(noTopics) })
	}
	if len(out) == 0 {
		return messages
	}
	return out
}

// uselessForTopic matches the refusal of a property that an appended topic inherits from its sink.
var uselessForTopic = regexp.MustCompile(phrase.ForTopic + ` (\S+): .* configuration (\S+): with cdc.format=append, (.*): ` +
	phrase.NotAppended + ` \(` + phrase.OwnValueIs + ` (\S+)\)$`)

// defaultOf returns the default of a sink's property, or "".
func defaultOf(property string) string {
	for _, entry := range config.Validate(nil).Entries {
		if entry.Definition.Name == property && entry.Definition.Default != nil {
			return *entry.Definition.Default
		}
	}
	return ""
}

func plainProblem(message string) string {
	if message == noTopics {
		return "the connector has no topics: set topics=NAME,… or topics.regex=PATTERN, or set connector.class if it is not a sink"
	}
	if m := missingKey.FindStringSubmatch(message); m != nil {
		return fmt.Sprintf("%s is missing: set %[1]s=VALUE", m[1])
	}

	if m := uselessForTopic.FindStringSubmatch(message); m != nil && config.PlainKey(m[4]) == m[2] { // Not all have overrides.
		override := m[4] + "=" + cmp.Or(defaultOf(m[2]), " ") // In a patch, an empty value would remove it.
		return fmt.Sprintf("%s cannot apply to the appended topic %s, since %s. To keep it for the other topics, add %s",
			m[2], m[1], m[3], notice.Command(override))
	}

	m := invalidValue.FindStringSubmatch(message)
	if m == nil {
		return message
	}
	value, key, reason := m[1], m[2], m[3]
	if rest, ok := strings.CutPrefix(reason, phrase.NoSuchKey); ok {
		return "there is no property " + key + listOfKeys.ReplaceAllString(rest, "`sluice connector plugins $1`")
	}

	switch _, choices, _ := strings.Cut(reason, ": "); {
	case reason == "Value must be non-null" && value == "null":
		return "" // the value could not be parsed, which has its own error
	case key == config.SaltKey && value == "null":
		return reason + ": set " + key
	case strings.HasPrefix(reason, "String must be one of"):
		reason = "use one of " + choices
		if nearest(value, strings.Split(choices, ", ")) != "" {
			reason = "did you mean " + nearest(value, strings.Split(choices, ", ")) + "?"
		}
	case strings.HasPrefix(reason, "Not a number of type") && strings.HasSuffix(key, ".ms"):
		reason = "use milliseconds, or a duration such as 5s"
	case strings.HasPrefix(reason, "Not a number of type") && strings.HasSuffix(key, ".bytes"):
		reason = "use bytes, or a size such as 64Mi"
	case strings.HasPrefix(reason, "Not a number of type") && !strings.HasSuffix(reason, "DOUBLE"):
		reason = "use a whole number"
	case strings.HasPrefix(reason, "Value must be "):
		reason = "it" + strings.TrimPrefix(reason, "Value")
	case strings.HasPrefix(reason, `"`) && key == "topics": // it quotes the name
		return key + ": " + reason
	case reason == "Expected value to be either true or false":
		reason = "use true or false"
	case strings.HasSuffix(reason, " could not be found."):
		reason = "there is no such class; `sluice connector plugins --all` lists them"
	case strings.Contains(reason, "missing argument to repetition operator: `*`"):
		reason = "it is a regular expression, not a shell pattern: use .* instead of *"
	case strings.Contains(reason, "token recognition error at: '="):
		reason = "a single = does not compare in CEL: write ==, as in after.status == 'paid'"
	}

	return fmt.Sprintf("%s is \"%s\": %s", key, value, reason)
}
