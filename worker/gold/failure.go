package gold

import (
	"errors"

	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/worker/class"
)

const kindQueryFails = "query-fails"

// noteFailure keeps a notice from a step whose query cannot be computed until the next good one. Other errors either pass or fail the task.
// The text reaches every table that is made of this one, so it leaves the error, which may quote rows, to a command.
func (g connector) noteFailure(t *class.Task, k *Maintainer, err error) {
	status := notice.Command("sluice", "connector", "status", k.Connector)
	n := notice.Notice{Kind: kindQueryFails, Table: k.Path, Standing: true, EndsWithConfig: true, Repair: status}
	switch {
	case err == nil, errors.Is(err, ErrColumnLost):
		t.Notices.Clear(n.Key)
	case errors.Is(err, ErrWaiting) && k.Table() != nil:
		n.Text = "A table that the query reads is missing or is being recreated, so " + k.Path + " is not updated until that table has caught " +
			"up. `" + status + "` shows which table it is."
	case errors.Is(err, ErrQuery) && errors.Is(err, expr.ErrMemory): // the command of a user has another limit, and may succeed
		n.Text = "The query needs more memory than it may use, so " + k.Path + " is not being updated. `" + status + "` shows which part " +
			"of it is too large."
		n.Repair = notice.Advise(status, "Change gold.query, or raise memory.limit.")
	case errors.Is(err, ErrQuery):
		n.Repair = g.queryCommand(k)
		n.Text = "The query fails on the current contents of its tables, so " + k.Path + " is not being updated. The suggested command " +
			"shows the value that causes it, so that you can correct the rows or gold.query."
	}

	if n.Text != "" {
		t.Notices.Raise(n)
	}
}

// queryCommand returns the command that runs the query as the task does.
func (g connector) queryCommand(k *Maintainer) string {
	words := []string{"sluice", "sql", "--gold", k.Connector, "--dialect", string(DialectFor(k.Table(), k.Dialect, k.NewDialect))}
	if g.LakeURL != g.defaults.LakeURL {
		words = append(words, "--lake", k.Lake.URL())
	}
	return notice.Command(words...)
}
