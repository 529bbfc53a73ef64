package rows_test

import (
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/sql"
)

func init() { rows.SQLCondition = sql.Condition }
