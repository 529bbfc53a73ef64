package settings

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

const (
	mirrorProperties = "mirror.properties."
	mirrorDatabases  = "mirror.databases."
)

// Mirror has the settings under mirror.
type Mirror struct {
	// URL and Password are those of the main database, if there is one.
	URL, Password string
	Name          string
	Data          string
	// Properties are for the sources and sinks of all databases.
	Properties map[string]string
	// Databases are further databases, by the names of their sources.
	Databases map[string]Database

	// The remaining fields are not settings. A mirror sets them to keep its passwords from the other connectors of its node.

	// Sources and Sinks are the configurations of the mirror's own connectors.
	Sources, Sinks []map[string]string
	// PasswordVariables are environment variables of database clients, such as PGPASSWORD, that contain one of the passwords.
	PasswordVariables []string
	// PasswordFile is the password file of PostgreSQL's clients.
	PasswordFile string
}

// Database has the settings under mirror.databases.NAME.
type Database struct {
	URL, Password string
	Properties    map[string]string
}

// HasDatabases reports whether the settings name a database to mirror. A password alone does not: the nodes of a cluster that has
// adopted a mirror have its passwords in their environment.
func (m *Mirror) HasDatabases() bool { return m.URL != "" || len(m.DatabaseNames()) > 0 }

// DatabaseNames returns the sorted names of the Databases that have a URL.
func (m *Mirror) DatabaseNames() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.Databases)), func(name string) bool { return m.Databases[name].URL == "" })
}

func (m *Mirror) check() error {
	for _, name := range slices.Sorted(maps.Keys(m.Databases)) {
		if d := m.Databases[name]; d.URL == "" && len(d.Properties) > 0 {
			return fmt.Errorf("%s%s has properties, but no database: set %[1]s%[2]s.url", mirrorDatabases, name)
		}
	}
	return nil
}

// PasswordVariable returns the environment variable for the password of one of Mirror.Databases, or of the main database if name is
// empty. Sources refer to it, so that neither the Raft log nor the lake contains the password.
func PasswordVariable(name string) string {
	if name == "" {
		return Definition{Name: "mirror.password"}.Env()
	}
	return Definition{Name: mirrorDatabases + name + ".password"}.Env()
}

var (
	secretVariable = regexp.MustCompile(`^SLUICE_MIRROR_(?:DATABASES_\w+_)?(?:PASSWORD|URL)$`)
	// databaseVariable splits at the first PROPERTIES, since the name of a property may end in URL or PASSWORD.
	databaseVariable = regexp.MustCompile(`^SLUICE_MIRROR_DATABASES_(\w+?)_(URL|PASSWORD|PROPERTIES_\w+)$`)
	databaseName     = regexp.MustCompile(`^[a-z0-9_]+$`)
	validMirrorName  = regexp.MustCompile(`^[\w.-]*$`)
)

// Reserves reports whether an environment variable may contain a password of a mirror.
func (m *Mirror) Reserves(variable string) bool {
	return secretVariable.MatchString(variable) || slices.Contains(m.PasswordVariables, variable)
}

// mirrorDatabaseSetting returns the setting under mirror.databases that an environment variable sets. Underscores in the name of the
// database are kept.
func mirrorDatabaseSetting(variable string) (name string, ok bool) {
	m := databaseVariable.FindStringSubmatch(variable)
	if m == nil {
		return "", false
	}
	return mirrorDatabases + strings.ToLower(m[1]+"."+strings.ReplaceAll(m[2], "_", ".")), true
}

// OfMirror reports whether only `sluice mirror` uses the setting. Such a setting has no flag, since the command has arguments for it.
func (d Definition) OfMirror() bool { return isMirror(d.Name) }

func isMirror(setting string) bool { return strings.HasPrefix(setting, "mirror.") }

func isMirrorPassword(setting string) bool {
	return isMirror(setting) && strings.HasSuffix(setting, ".password")
}

func mirrorName(text string) (string, error) {
	if !validMirrorName.MatchString(text) {
		return "", errors.New("a name may contain only letters, digits, dots, hyphens and underscores")
	}
	return text, nil
}

func setMirrorProperty(s *Settings, name, text string) error {
	key := strings.TrimPrefix(name, mirrorProperties)
	if key == "name" {
		return errors.New("would give all sources the same name: use mirror.name")
	}
	s.Mirror.Properties = with(s.Mirror.Properties, key, text)
	return nil
}

func setMirrorDatabase(s *Settings, name, text string) error {
	database, field, _ := strings.Cut(strings.TrimPrefix(name, mirrorDatabases), ".")
	if !databaseName.MatchString(database) {
		return errors.New("has an invalid name for the database: use only a to z, digits and underscores")
	}

	d := s.Mirror.Databases[database]
	switch key, isProperty := strings.CutPrefix(field, "properties."); {
	case field == "url":
		d.URL = text
	case field == "password":
		d.Password = text
	case isProperty && key == "name":
		return fmt.Errorf("cannot be set, since the source is named %s after its entry: rename the entry", database)
	case isProperty:
		d.Properties = with(d.Properties, key, text)
	default:
		return errors.New("is not a setting: each database under mirror.databases has a name, and below it url, password and properties")
	}

	s.Mirror.Databases = with(s.Mirror.Databases, database, d)
	return nil
}

// with sets a key of a map that may be nil, and returns the map.
func with[V any](m map[string]V, key string, value V) map[string]V {
	if m == nil {
		m = map[string]V{}
	}
	m[key] = value
	return m
}
