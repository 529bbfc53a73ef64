package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/internal/text/textfile"
	eventsv1 "sluice.io/sluice/proto/events/v1"
)

func (a *app) eventsCommand() *cobra.Command {
	c := &cobra.Command{Use: "events", Short: "Define and test an event store's model, send commands, and read events"}
	client := a.restFlag(c)
	c.AddCommand(a.eventsInit(), a.eventsTest(), a.eventsSend(client), a.eventsAppend(client), a.eventsShow(client),
		a.eventsErase(client), a.eventsFollow(client), a.eventsRestore(client), a.eventsImport(client),
		a.eventsProto())
	return c
}

func (a *app) eventsProto() *cobra.Command {
	return &cobra.Command{
		Use:     "proto",
		Short:   "Print events.proto, for generating clients of the gRPC service",
		Args:    cobra.NoArgs,
		Example: "  sluice events proto > events.proto",
		RunE: func(*cobra.Command, []string) error {
			_, err := a.Out.Write(eventsv1.Proto)
			return err
		},
	}
}

func (a *app) eventsInit() *cobra.Command {
	return &cobra.Command{
		Use:     "init [FILE]",
		Short:   "Write a commented sample model, to events.yaml by default",
		Args:    cobra.MaximumNArgs(1),
		Example: "  sluice events init crm.yaml",
		RunE: func(_ *cobra.Command, args []string) error {
			name := "events.yaml"
			if len(args) > 0 {
				name = args[0]
			}

			f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
			if errors.Is(err, fs.ErrExist) {
				return fmt.Errorf("%s already exists and was not changed; choose another file", name)
			}
			if err != nil {
				return err
			}

			_, err = f.Write(eventmodel.Sample)
			if err = errors.Join(err, f.Close()); err != nil {
				return err
			}
			if a.output == "json" {
				return a.json(map[string]string{"file": name})
			}
			_, err = fmt.Fprintf(a.Out, "wrote %s; `sluice events test %s` runs its tests\n", name, name)
			return err
		},
	}
}

func (a *app) eventsTest() *cobra.Command {
	return &cobra.Command{
		Use:     "test FILE",
		Short:   "Validate a model and run its given/when/then tests",
		Args:    cobra.ExactArgs(1),
		Example: "  sluice events test crm.yaml",
		RunE: func(_ *cobra.Command, args []string) error {
			text, err := textfile.Read(args[0])
			if err != nil {
				return err
			}
			report := struct {
				Mistakes eventmodel.Mistakes `json:"mistakes"`
				Tests    []eventmodel.Result `json:"tests"`
			}{eventmodel.Mistakes{}, []eventmodel.Result{}}

			m, err := eventmodel.Parse([]byte(text))
			if err != nil && !errors.As(err, &report.Mistakes) {
				return err
			}

			report.Mistakes = append(report.Mistakes, m.Leaks()...)
			report.Tests = append(report.Tests, m.Test()...)
			failed := 0
			for _, r := range report.Tests {
				if r.Fault != "" {
					failed++
				}
			}

			if a.output == "json" {
				err = a.json(report)
			} else {
				err = a.printModelTests(args[0], report.Mistakes, report.Tests, failed)
			}
			if err == nil && len(report.Mistakes)+failed > 0 {
				return foundError{errors.New("the model fails its tests")}
			}
			return err
		},
	}
}

func (a *app) printModelTests(file string, mistakes eventmodel.Mistakes, tests []eventmodel.Result, failed int) error {
	for _, m := range mistakes {
		fmt.Fprintf(a.Out, "%s:%d:%d: %s\n", file, m.Line, m.Column, m.Text)
	}
	if len(mistakes) > 0 {
		return nil
	}

	for _, r := range tests {
		if r.Fault == "" {
			fmt.Fprintf(a.Out, "ok    %s: %s\n", r.AggregateType, r.Name)
		} else {
			fmt.Fprintf(a.Out, "FAIL  %s: %s\n%s:%d: %s\n", r.AggregateType, r.Name, file, r.Line, r.Fault)
		}
	}

	var err error
	switch {
	case len(tests) == 0:
		_, err = fmt.Fprintf(a.Out, "%s is valid, and has no tests\n", file)
	case failed > 0:
		_, err = fmt.Fprintf(a.Out, "%d of %d tests failed\n", failed, len(tests))
	default:
		_, err = fmt.Fprintf(a.Out, "all %d tests passed\n", len(tests))
	}

	return err
}
