package brain

import (
	"context"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/apply"
	"lattice/diagnose/explain"
	"lattice/diagnose/gather"
)

// tracebackLines is how many lines from before a crash an explanation has, which is enough for most stack traces.
const tracebackLines = 40

// explainerAPI implements server.Explainer. It reads its facts through the API, so that every filter applies to them.
type explainerAPI struct{ l *leader }

func (p explainerAPI) ExplainApp(ctx context.Context, name string) (api.Explanation, error) {
	return p.explain(ctx, func(ex gather.Explainer) (explain.Explanation, error) {
		st, err := ex.Brain.App(ctx, name)
		if err != nil {
			return explain.Explanation{}, err
		}
		return ex.App(ctx, st, explain.AnyInstance)
	})
}

func (p explainerAPI) ExplainTask(ctx context.Context, name string) (api.Explanation, error) {
	return p.explain(ctx, func(ex gather.Explainer) (explain.Explanation, error) { return ex.Task(ctx, name) })
}

func (p explainerAPI) ExplainCell(ctx context.Context, id string) (api.Explanation, error) {
	return p.explain(ctx, func(ex gather.Explainer) (explain.Explanation, error) { return ex.Machine(ctx, id) })
}

func (p explainerAPI) DiagnoseCluster(ctx context.Context) (findings []app.Finding, err error) {
	err = p.asCaller(ctx, func(c *client.Client) error {
		info, err := c.Info(ctx)
		if err != nil {
			return err
		}
		findings, err = gather.Findings(ctx, c, info, "ltc", "")
		return err
	})
	return findings, err
}

// asCaller calls use with a client that has the rights of the principal in ctx.
func (p explainerAPI) asCaller(ctx context.Context, use func(*client.Client) error) error {
	return p.l.forks.WithEngine(ctx, app.PrincipalFromContext(ctx), func(e *apply.Env) error { return use(e.Brain) })
}

// explain calls ask with the caller's rights, and converts the result.
func (p explainerAPI) explain(ctx context.Context, ask func(gather.Explainer) (explain.Explanation, error)) (api.Explanation, error) {
	var e explain.Explanation
	err := p.asCaller(ctx, func(c *client.Client) (err error) {
		e, err = ask(gather.Explainer{Brain: c, Program: "ltc", CrashLines: tracebackLines})
		return err
	})
	if err != nil {
		return api.Explanation{}, err
	}

	out := api.Explanation{Healthy: e.Healthy, Summary: e.Summary, Status: e.Status}
	for _, step := range e.History {
		out.History = append(out.History, api.HistoryStep{At: step.Time, Text: step.Text, Outcome: string(step.Outcome)})
		out.Output = append(out.Output, step.Output...)
	}
	for _, s := range e.Suggestions {
		out.Suggestions = append(out.Suggestions, api.Suggestion(s))
	}
	return out, nil
}
