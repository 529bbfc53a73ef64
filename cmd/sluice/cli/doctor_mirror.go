package cli

import (
	"cmp"
	"path/filepath"

	"github.com/spf13/cobra"

	"sluice.io/sluice/cmd/sluice/database"
	"sluice.io/sluice/cmd/sluice/mirror"
	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/notice"
)

// diagnoseMirror checks settings as `sluice mirror` would use them, and the databases that they name.
func (a *app) diagnoseMirror(cmd *cobra.Command, given settings.Sources) ([]node.Finding, error) {
	given.Defaults = mirrorDefaults
	s, err := settings.Load(given)
	if err != nil {
		return nil, usageError{err}
	}
	m := &mirror.Mirror{Settings: s}
	if err := a.describeMirror(cmd, m, nil); err != nil {
		return nil, err
	}

	s.Mirror.Data, err = mirrorData(m, "")
	if err != nil {
		return nil, err
	}
	s.DataDir = filepath.Join(s.Mirror.Data, "node")
	s.LakeURL = cmp.Or(s.LakeURL, "file://"+filepath.ToSlash(filepath.Join(s.Mirror.Data, "lake")))
	findings := node.Diagnose(cmd.Context(), s)
	m.Data = s.Mirror.Data
	m.LoadStored(cmd.Context())

	for _, d := range m.Databases {
		source, sink := d.Checked()
		found, err := database.CheckMirror(cmd.Context(), source, sink)
		if err != nil {
			return nil, err
		}

		line := node.Finding{What: "database", Note: d.Source.Shown}
		for _, f := range found {
			if !f.Ready() {
				line.Problem = f.Text + "; `" + notice.Command("sluice", "source", "check", d.Source.Shown) + "` lists all problems and their fixes"
				break
			}
		}

		findings = append(findings, line)
	}

	return findings, nil
}
