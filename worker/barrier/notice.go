package barrier

import "sluice.io/sluice/internal/notice"

// KindBehind is the notice about a sink, or one of its tables, whose readers get no new states.
const KindBehind = "transactions-behind"

// ClearNotices ends all notices of that kind, for a sink that no longer has states.
func ClearNotices(reporter notice.Reporter) {
	notice.Sync(reporter, notice.OfKinds(KindBehind))
}
