package tabletask

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lakeformat"
)

// Only an open table reports that a former filter has left out its rows, and a quiet one is not opened. So the table progress has an entry
// for each filter that has dropped a change. 1 is the version of this format.
const filterPrefix = lakeformat.ProgressFiltered

// filterSuffix returns the suffix of the progress entry for the filters of a topic.
func filterSuffix(cfg *config.Sink) string {
	return fmt.Sprintf("%s%.6x", filterPrefix, sha256.Sum256(fmt.Append(nil, cfg.SilverFilter, cfg.Transforms, cfg.Predicates)))
}

// hadOtherFilter reports whether changes of a bronze table were dropped under other filters than the present ones.
func (r *pathRouter) hadOtherFilter(bronzePath string) bool {
	for suffix := range r.progressByPath[bronzePath].at {
		if strings.HasPrefix(suffix, filterPrefix) && suffix != filterSuffix(r.run.cfg.ForTopics(r.topicsOf([]string{bronzePath})...)) {
			return true
		}
	}
	return false
}
