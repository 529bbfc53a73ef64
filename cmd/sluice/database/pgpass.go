package database

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// readPasswordFile takes the password from a file in the format of .pgpass, by the rules of libpq. Without a path it reads the file in
// the home directory. A source has one password, so with several hosts the first one that has an entry decides.
func (s *Source) readPasswordFile(path, home string) {
	named := path != ""
	if !named {
		if home == "" {
			return
		}
		path = filepath.Join(home, ".pgpass")
	}

	text, err := readPrivate(path)
	if err != nil {
		if named || !errors.Is(err, fs.ErrNotExist) {
			s.remark("the password file %s is ignored: %v", path, err)
		}
		return
	}

	port, _ := strconv.Atoi(cmp.Or(s.Config[portKey], "5432")) // validation reports a port that is not a number
	options := capture.Options{Host: s.Config[hostKey], Port: port}
	for _, server := range options.Servers() {
		host := server.Host
		if host == "/var/run/postgresql" || host == "/run/postgresql" || host == "/tmp" { // the default directories of the socket
			host = "localhost"
		}

		for line := range strings.Lines(text) {
			password, ok := matchEntry(strings.TrimRight(line, "\r\n"), host, strconv.Itoa(server.Port), s.Database, s.Config[userKey])
			if ok {
				s.set(passwordKey, password)
				return
			}
		}
	}
}

func readPrivate(path string) (string, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return "", err
	case !info.Mode().IsRegular():
		return "", errors.New("it is not a regular file")
	case info.Mode().Perm()&0o077 != 0:
		return "", errors.New("other users have access to it; run chmod 600 on it")
	}

	text, err := os.ReadFile(path)
	return string(text), err
}

// matchEntry returns the password of a line HOST:PORT:DATABASE:USER:PASSWORD if its first fields are the wanted values or *.
func matchEntry(line string, wanted ...string) (password string, ok bool) {
	if strings.HasPrefix(line, "#") {
		return "", false
	}

	for _, want := range wanted {
		field, rest, found := cutField(line)
		if !found || (field != want && !strings.HasPrefix(line, "*:")) {
			return "", false
		}
		line = rest
	}

	password, _, _ = cutField(line)
	return password, true
}

// cutField cuts a line at the first colon that no backslash escapes.
func cutField(line string) (field, rest string, found bool) {
	var b strings.Builder
	for i := 0; i < len(line); i++ {
		switch {
		case line[i] == ':':
			return b.String(), line[i+1:], true
		case line[i] == '\\' && i+1 < len(line):
			i++
		}
		b.WriteByte(line[i])
	}

	return b.String(), "", false
}
