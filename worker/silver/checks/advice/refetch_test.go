package advice

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestARefetchMovesEveryTopicUnlessOnlyAResetIsExact(t *testing.T) {
	t.Parallel()

	expect.Contains(t, RefetchTopics("c", []string{"t", "u"}, false), "offsets set c t=1970-01-01 u=1970-01-01 &&")
	expect.Contains(t, RefetchTopics("c", []string{"t", "u"}, true), "offsets reset c &&")
	expect.Contains(t, RefetchTopics("c", nil, false), "offsets reset c &&")
}
