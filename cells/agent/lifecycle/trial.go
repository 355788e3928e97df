package lifecycle

import "lattice/app"

// Baseline returns what the instance must do before it gets requests. The result is zero except in an update.
func (r *Record) Baseline() app.Baseline {
	if as := r.Assignment; as.Trial != nil && !as.App.NoImpliedChecks {
		return *as.Trial
	}
	return app.Baseline{}
}

// OwesSurvey reports whether the brain waits for a Surveyed event.
func (s *State) OwesSurvey() bool {
	asked := s.Assignment.Survey
	return asked != 0 && (s.process.survey == nil || s.process.survey.Revision != asked)
}

// Surveyed carries what an old instance does on its ports.
type Surveyed app.Survey

func (e Surveyed) apply(m *machine) {
	if m.heeds(JobWatch) {
		m.process.survey = new(app.Survey(e))
	}
}

// Settling reports whether the instance waits for a Settled event.
func (s *State) Settling() bool { return s.process.settling }

// Settled says that a Compose service without a health check has met its baseline, and was seen running after its settle time.
type Settled struct{}

func (Settled) apply(m *machine) {
	if !m.heeds(JobWatch) {
		return
	}

	m.process.settling = false
	if m.OnTrial {
		m.OnTrial = false
		m.save()
	}
}
