package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/layout"
)

// An undo needs the old files. If they are gone and bronze has every record, a rebuild with the earlier properties gives the same rows.

const onlyInBackup = "Only a backup has them"

func refuseGone(cause string) error {
	return &Refusal{text: "the old files are gone: " + cause + ". " + onlyInBackup, lacksFiles: true}
}

// offerRebuild adds that rebuild to a refusal for missing files. It returns any other error as it is.
func (u *undoPlan) offerRebuild(ctx context.Context, err error) error {
	refusal, ok := errors.AsType[*Refusal](err)
	if !ok || !refusal.lacksFiles {
		return err
	}

	if err := forEach(u.tables, func(t *restoration) error { return t.checkBronzeIsComplete(ctx) }); IsRefusal(err) {
		return refusal
	} else if err != nil {
		return fmt.Errorf("the old files are gone, and checking bronze for their records has failed: %w", err)
	}

	text := strings.TrimSuffix(refusal.text, onlyInBackup)
	text += "Bronze has all records, so a rebuild with the earlier properties can replace the undo."
	if !u.isOfTopics {
		return refusef("%s The last rebuild has not set any. Set back those that you changed before it, and run `%s`", text, u.rebuilds(nil))
	}

	text += u.describeRevealed()
	if emptied := u.named.emptiedInBronze(); len(emptied) > 0 {
		text += " The newer rows stay without " + strings.Join(emptied, ", ") + ", which bronze has not stored."
	}
	return refusef("%s %s", text, u.rebuildAdvice())
}

// checkBronzeIsComplete returns a *Refusal unless bronze has the records of all rows, including those that a filter has dropped.
func (t *restoration) checkBronzeIsComplete(ctx context.Context) error {
	restore := t.restore(func() []cluster.Connector { return nil })
	inputs, err := restore.readableInputs(ctx)
	if err != nil {
		return err
	}

	if !layout.AllHaveRawRecords(t.cfg, t.topics) || !restore.hasAlwaysKeptRecords(inputs) {
		return refusef("bronze is missing records")
	}
	return restore.checkRows(ctx, inputs)
}

// rebuildAdvice returns the sentence with the commands. A rebuild can only set overrides, so other properties need a put before it.
func (u *undoPlan) rebuildAdvice() string {
	s, patch := u.named.connector, notice.Command(patchWords(u.patch)...)
	if s.isFromFile() && len(u.patch) > 0 {
		return fmt.Sprintf("Set %s in the file %s (an empty value stands for none). When it is applied, run `%s`", patch, s.Agreed.Origin.File,
			u.rebuilds(nil))
	}

	var settings []string
	if len(u.compare().Phrases) > 0 {
		patch += " --reveal"
		settings = append(settings, "--reveal")
	}

	for _, name := range slices.Sorted(maps.Keys(u.patch)) {
		topic, key, isOverride := config.SplitOverride(name)
		value := cmp.Or(u.patch[name], new(s.Agreed.Config[key])) // With the connector's value, a rebuild removes the override.
		if !isOverride || !slices.Contains(u.tables[0].topics, topic) || (*value != "" && isSecret(name, value)) {
			return fmt.Sprintf("Run `%s %s && %s`", notice.Command("sluice", "connector", "put", s.Name, "--patch"), patch, u.rebuilds(nil))
		}
		settings = append(settings, name+"="+*value)
	}

	return "Run `" + u.rebuilds(settings) + "`"
}

// rebuilds returns the command line that rebuilds all tables. The first one stores the settings.
func (u *undoPlan) rebuilds(settings []string) string {
	var commands []string
	for _, t := range u.tables {
		commands = append(commands, notice.Rebuild(t.lake().URL(), t.path, t.connector.Name))
	}

	commands[0] = strings.TrimSpace(commands[0] + " " + notice.Command(settings...))
	return strings.Join(commands, " && ")
}
