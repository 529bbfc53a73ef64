package cli

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sluice.io/sluice/cmd/sluice/database"
	"sluice.io/sluice/cmd/sluice/mirror"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/connectors/config"
)

// describeMirror gives m its name and its databases, which come either from the settings or from the first argument.
func (a *app) describeMirror(cmd *cobra.Command, m *mirror.Mirror, args []string) error {
	s := m.Settings.Mirror
	inSettings := s.HasDatabases()
	url, pairs := s.URL, args
	switch {
	case !inSettings && len(args) == 0:
		return usagef("URL is missing: specify a database, as in %s, or set mirror.url in the settings file or SLUICE_MIRROR_URL",
			firstExample(cmd))
	case !inSettings:
		url, pairs = args[0], args[1:]
	case slices.ContainsFunc(args, func(arg string) bool { return strings.Contains(pairKey(arg), "://") }):
		return usagef("the mirror's databases are given both in the settings and on the command line: remove the URL, or add the database " +
			"under mirror.databases")
	}

	if len(s.DatabaseNames()) > 0 && slices.ContainsFunc(pairs, func(pair string) bool { return pairKey(pair) == "name" }) {
		return usagef("name= would give all sources the same name: use the setting mirror.name")
	}
	m.Name = cmp.Or(s.Name, "default")

	if url != "" || !inSettings {
		d, err := a.mirroredDatabase(s.Name, settings.Database{URL: url, Password: s.Password}, s.Properties, pairs)
		if err != nil {
			return err
		}
		d.PasswordVariable = settings.PasswordVariable("")
		d.InSettings = inSettings
		m.Name = d.Source.Config["name"]
		m.Databases = append(m.Databases, d)
	}

	for _, name := range s.DatabaseNames() {
		d, err := a.mirroredDatabase(name, s.Databases[name], s.Properties, pairs)
		if err != nil {
			return fmt.Errorf("mirror.databases.%s: %w", name, err)
		}
		d.PasswordVariable = settings.PasswordVariable(name)
		d.InSettings = true
		m.Databases = append(m.Databases, d)
	}

	for _, flag := range []string{"config", "data", "lake-url"} {
		if f := cmd.Flags().Lookup(flag); f != nil && f.Changed {
			m.Flags = append(m.Flags, "--"+flag, config.Hide(flag, f.Value.String()))
		}
	}

	sets, _ := cmd.Flags().GetStringArray("set") // the flag has that type
	if (!inSettings && a.hasPassword(url)) || slices.ContainsFunc(slices.Concat(pairs, sets), a.showsPassword) {
		fmt.Fprintln(a.Err, "warning: the password is on the command line, where other users of this machine can see it in the process "+
			"list; put it in the environment variable "+settings.PasswordVariable("")+" instead")
	}
	return checkDistinct(m.Databases)
}

// mirroredDatabase returns a database of a mirror. Pairs override the database's own properties, which override the common ones.
func (a *app) mirroredDatabase(name string, d settings.Database, common map[string]string, pairs []string) (*mirror.Database, error) {
	var all []string
	if name != "" {
		all = append(all, "name="+name)
	}
	for _, props := range []map[string]string{common, d.Properties} {
		for _, key := range slices.Sorted(maps.Keys(props)) {
			all = append(all, key+"="+props[key])
		}
	}

	all = append(all, pairs...)
	source, sink, err := a.sourceOfURL(d.URL, all)
	if err != nil {
		return nil, err
	}
	if lake, given := sink["lake.url"]; given {
		return nil, usagef("use --lake-url %s for lake.url, so that the console shows that lake", config.Hide("lake.url", lake))
	}

	key := source.PasswordKey()
	if d.Password != "" && a.passwordIn(d.URL) == "" && !slices.ContainsFunc(all, func(pair string) bool { return pairKey(pair) == key }) {
		source.Config[key] = d.Password
	}
	if source.Config["connector.class"] == config.MongoSourceClass {
		addDocumentDefaults(source.Config, sink)
	}
	return &mirror.Database{Source: source, Sink: sink}, nil
}

// addDocumentDefaults adds the properties that the sink of a MongoDB has unless the user has given them.
func addDocumentDefaults(source, sink map[string]string) {
	sink[config.MongoTypesKey] = cmp.Or(sink[config.MongoTypesKey], "native") // The default would leave its existing tables strict.
	if strings.EqualFold(source["schema.follow"], "false") && sink["schema.evolution"] == "" {
		sink["schema.evolution.type"] = cmp.Or(sink["schema.evolution.type"], "ignore") // it is the sink that changes a field's type
	}
}

// checkDistinct returns an error if two databases would share their connectors or their tables.
func checkDistinct(databases []*mirror.Database) error {
	for i, d := range databases {
		for _, other := range databases[:i] {
			for _, key := range []string{"name", "topic.prefix"} {
				if value := d.Source.Config[key]; value == other.Source.Config[key] {
					return usagef("%s and %s both have the %s %s: change it for one of them", other.Source.Shown, d.Source.Shown, key, value)
				}
			}
		}
	}

	return nil
}

func pairKey(pair string) string {
	key, _, _ := strings.Cut(pair, "=")
	return key
}

// passwordIn returns the password that a URL itself contains, or "".
func (a *app) passwordIn(url string) string {
	const elsewhere = "\x00" // no argument can contain it, and it keeps the password file from being read
	s, err := database.FromURL(url, func(name string) string {
		if name == "PGPASSWORD" || name == "MYSQL_PWD" {
			return elsewhere
		}
		return lookup(a.environ, name)
	})
	if err != nil || s.Config[s.PasswordKey()] == elsewhere {
		return ""
	}
	return s.Config[s.PasswordKey()]
}

func isLiteral(password string) bool { return password != "" && !config.HasReference(password) }

// hasPassword reports whether a URL contains a literal password.
func (a *app) hasPassword(url string) bool { return isLiteral(a.passwordIn(url)) }

// showsPassword reports whether a property or a setting, written as key=value, contains the password for a database.
func (a *app) showsPassword(pair string) bool {
	key, value, _ := strings.Cut(pair, "=")
	ofMirror := strings.HasPrefix(key, "mirror.")
	if ofMirror && strings.HasSuffix(key, ".url") {
		return a.hasPassword(value)
	}
	return (key == "database.password" || key == "mongodb.password" || (ofMirror && strings.HasSuffix(key, ".password"))) && isLiteral(value)
}

// refuseUnready returns an error, and prints the problems, unless a database is ready. One database that is down must not keep the others
// from being mirrored, since their logs would pile up.
func (a *app) refuseUnready(databases []*mirror.Database) error {
	if slices.ContainsFunc(databases, func(d *mirror.Database) bool { return !d.Blocked() }) {
		return nil
	}

	var reasons []string
	for _, d := range databases {
		for i, f := range d.Findings {
			d.Findings[i].Text = strings.Replace(f.Text, "database.hostname and database.port", "the host and the port of the URL", 1)
		}

		database.Print(a.Err, d.Findings)
		reason := " cannot be mirrored until these problems are solved; nothing was changed"
		if database.WantsPassword(d.Findings) {
			reason = " rejected the login; set the password in the environment variable " + d.PasswordVariable +
				", or in PGPASSWORD or MYSQL_PWD"
		}
		reasons = append(reasons, d.Source.Shown+reason)
	}

	return errors.New(strings.Join(reasons, "\n"))
}
