package sink

import "sluice.io/sluice/connectors/config"

const effectLoadTime = "load-time"

// loadTimeWarning says what becomes of the column when silver.load.time is turned off.
func (g *topicGroup) loadTimeWarning() []config.Problem {
	if !g.isWritten() || !g.before.SilverLoadTime || g.own.SilverLoadTime {
		return nil
	}

	text := "existing tables keep the column _cdc_loaded_at until they are rebuilt (sluice table rebuild). New rows still get a time, " +
		"unless bronze.enabled is false. In that case they get NULL, and queries that filter on the column miss them."
	return []config.Problem{warning(effectLoadTime, text)}
}
