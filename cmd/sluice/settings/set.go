package settings

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/coordinator/peer"
	"sluice.io/sluice/internal/text/textfile"
)

// setter parses the text of the setting with this name and stores it. Its error says only what is wrong with the text.
type setter func(s *Settings, name, text string) error

// apply checks a value and stores it in s.
func (d Definition) apply(s *Settings, v assignment) error {
	text := v.value
	if !isMirrorPassword(d.Name) { // spaces are part of a password
		text = strings.TrimSpace(text)
	}
	text, err := d.checked(text)
	if err == nil {
		err = d.set(s, d.Name, text)
	}

	switch {
	case err == nil:
		return nil
	case d.secret:
		return fmt.Errorf("%s: %s %w", v.where, d.Name, err)
	}

	return fmt.Errorf("%s: %s is %q: %w", v.where, d.Name, v.value, err)
}

// checked checks the kinds that are stored as text, and returns the text to store.
func (d Definition) checked(text string) (string, error) {
	switch {
	case d.Kind == Address && text != "":
		return text, checkAddress(text, strings.HasSuffix(d.Name, ".advertised"))
	case d.Kind == URL && text != "":
		return text, checkURL(text)
	case len(d.Choices) > 0:
		text = strings.ToLower(text)
		if !slices.Contains(d.Choices, text) {
			return "", fmt.Errorf("must be one of %s", strings.Join(d.Choices, ", "))
		}
	}

	return text, nil
}

func checkAddress(text string, advertised bool) error {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		return errors.New("use host:port, or :port for all interfaces")
	}
	if n, err := strconv.Atoi(port); err != nil || n < 0 || n > 65535 {
		return errors.New("the port must be a number from 0 to 65535")
	}
	if advertised && (host == "" || host == "0.0.0.0" || host == "::") {
		return fmt.Errorf("other nodes cannot reach %q; use a host name or address that they can reach", host)
	}
	return nil
}

// as returns a setter that stores the result of parse in a field.
func as[T any](parse func(string) (T, error), field func(*Settings) *T) setter {
	return func(s *Settings, _, text string) (err error) {
		*field(s), err = parse(text)
		return err
	}
}

func asText(field func(*Settings) *string) setter {
	return as(func(text string) (string, error) { return text, nil }, field)
}

func asList(field func(*Settings) *[]string) setter {
	return as(func(text string) ([]string, error) { return textfile.List(text), nil }, field)
}

func setKafka(s *Settings, name, text string) error {
	s.Kafka[strings.TrimPrefix(name, "kafka.")] = text
	return nil
}

func setConverter(s *Settings, name, text string) error {
	s.Converters[name] = text
	return nil
}

func duration(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, errors.New("use a number with a unit, such as 500ms, 10s or 1m30s")
	}
	return d, nil
}

func failureTimeout(text string) (time.Duration, error) {
	d, err := duration(text)
	if err != nil || d < time.Second || d > 10*time.Second {
		return 0, errors.New("use a duration from 1s to 10s")
	}
	return d, nil
}

func boolean(text string) (bool, error) {
	on, err := strconv.ParseBool(text)
	if err != nil {
		return false, errors.New("must be true or false")
	}
	return on, nil
}

func level(text string) (l slog.Level, err error) {
	err = l.UnmarshalText([]byte(text))
	return l, err
}

// pattern returns a regular expression for whole names, or nil for no text.
func pattern(text string) (*regexp.Regexp, error) {
	if text == "" {
		return nil, nil
	}
	return regexp.Compile("^(?:" + text + ")$")
}

func nodeID(text string) (string, error) {
	if strings.ContainsAny(text, "/\\ \t\n") {
		return "", errors.New("a node id must not contain spaces or slashes")
	}
	return text, nil
}

func folder(text string) (string, error) {
	if text == "" {
		return "", errors.New("specify a directory")
	}
	return text, nil
}

func clusterSecret(text string) (string, error) {
	if text != "" && len(text) < peer.MinSecret {
		return "", fmt.Errorf("has %d characters and needs %d: `openssl rand -hex 32` generates a suitable one", len(text), peer.MinSecret)
	}
	return text, nil
}

func hosts(text string) ([]string, error) {
	if strings.Contains(text, "/") {
		return nil, errors.New("use host names, such as lake.example.org, instead of URLs")
	}
	return textfile.List(text), nil
}

// peers parses a list of addresses that can be dialled.
func peers(text string) ([]string, error) {
	list := textfile.List(text)
	for _, address := range list {
		host, port, err := net.SplitHostPort(address)
		if n, nerr := strconv.Atoi(port); err != nil || nerr != nil || n < 1 || n > 65535 || host == "" {
			return nil, fmt.Errorf("%q is not a host:port with a port from 1 to 65535", address)
		}
	}
	return list, nil
}
