package sequences

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// A step is an operation in one of its variants.
type step struct{ operation, variant string }

func (s step) String() string { return strings.TrimSuffix(s.operation+"/"+s.variant, "/") }

// family is the same for steps that tend to be refused for the same reason, which is mostly the way in which they deploy.
func (s step) family() string {
	if s.operation != "rename" && slices.Contains(ways, s.variant) {
		return s.variant
	}
	return s.operation
}

// A sequence is a test case. It's written as "MACHINES TRAIT…: STEP…", such as "1 host-dir checks: up variable/push".
type sequence struct {
	machines int
	traits   traits
	steps    []step
}

func (s sequence) last() step { return s.steps[len(s.steps)-1] }

func (s sequence) String() string {
	return fmt.Sprintf("%d %s: %s", s.machines, strings.Join(s.traits, " "), strings.Trim(fmt.Sprint(s.steps), "[]"))
}

func parseSequence(text string) (s sequence, err error) {
	project, steps, _ := strings.Cut(text, ":")
	machines, names, _ := strings.Cut(strings.TrimSpace(project), " ")
	s.machines, _ = strconv.Atoi(machines)
	s.traits = strings.Fields(names)
	for _, name := range s.traits {
		if mountNamed(name).name == "" && !slices.Contains(options, name) {
			return s, fmt.Errorf("%q is no mount or option: see project_test.go", name)
		}
	}

	for word := range strings.FieldsSeq(steps) {
		name, variant, _ := strings.Cut(word, "/")
		if name == "" || !slices.Contains(operationNamed(name).steps(), step{name, variant}) {
			return s, fmt.Errorf("%q is no step: see operations_test.go", word)
		}
		s.steps = append(s.steps, step{name, variant})
	}

	if (s.machines != 1 && s.machines != 3) || len(s.traits.mounts()) == 0 || len(s.steps) == 0 {
		return s, fmt.Errorf("%q needs 1 or 3 machines, a mount and a step, as in \"1 named: up rename/push\"", text)
	}
	return s, nil
}

// A tally counts what all workers have tried and found, and steers them towards the rest.
type tally struct {
	mu         sync.Mutex
	pairs      map[[2]string]bool // of operations that have succeeded one after the other
	met        map[[2]string]bool // mounts, and the operations that have been tried on them
	symptoms   map[string]int
	sequences  int
	steps      int
	refused    int
	violations int
	known      int
}

func newTally() *tally {
	return &tally{pairs: map[[2]string]bool{}, met: map[[2]string]bool{}, symptoms: map[string]int{}}
}

// nextMount returns each mount in turn.
func (t *tally) nextMount() mount {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sequences++
	return mounts[t.sequences%len(mounts)]
}

// count records a step. previous is the operation before it, or "" if there was none or it was refused.
func (t *tally) count(project traits, previous, operation string, refused bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.met[[2]string{project[0], operation}] = true
	if refused {
		t.refused++
		return
	}

	t.steps++
	if previous != "" {
		t.pairs[[2]string{previous, operation}] = true
	}
}

// countViolation records a violation, and reports whether it's the first with its symptom that isn't known.
func (t *tally) countViolation(v *violation) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if v.known() != "" {
		t.known++
		return false
	}

	t.violations++
	t.symptoms[v.symptom()]++
	return t.symptoms[v.symptom()] == 1
}

// best returns the candidates that promise the most: first a new pair, then an operation that is new to the project's first
// mount, and then one that begins the most pairs that are still missing.
func (t *tally) best(project traits, previous string, candidates []step) []step {
	t.mu.Lock()
	defer t.mu.Unlock()

	scores := map[string]int{}
	for _, s := range candidates {
		scores[s.operation] = 0
	}

	top := 0
	for name := range scores {
		if previous != "" && !t.pairs[[2]string{previous, name}] {
			scores[name] += 2 * (len(scores) + 1)
		}
		if !t.met[[2]string{project[0], name}] {
			scores[name] += len(scores) + 1
		}

		for next := range scores {
			if !t.pairs[[2]string{name, next}] {
				scores[name]++
			}
		}
		top = max(top, scores[name])
	}

	return slices.DeleteFunc(slices.Clone(candidates), func(s step) bool { return scores[s.operation] < top })
}

// summary returns a line of JSON.
func (t *tally) summary() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := len(operations())
	return fmt.Sprintf(`{"steps":%d,"violations":%d,"pairs_covered":%.3f,"refused":%d,"known_violations":%d,"seed":%d}`,
		t.steps, t.violations, float64(len(t.pairs))/float64(n*n), t.refused, t.known, *seedFlag)
}

// shrink returns the shortest violation with the same symptom that it finds. It begins no replay after the deadline.
func shrink(t *testing.T, v *violation, deadline time.Time, replay func(sequence) *violation) *violation {
	size := func(s sequence) int { return len(s.traits) + len(s.steps) }
	results := map[string]bool{v.sequence.String(): true}
	fails := func(s sequence) bool {
		failed, tried := results[s.String()]
		if tried || len(s.traits.mounts()) == 0 || time.Now().After(deadline) {
			return failed
		}

		found := replay(s)
		failed = found != nil && found.symptom() == v.symptom()
		if failed && size(found.sequence) < size(v.sequence) {
			v = found
		}
		results[s.String()] = failed
		return failed
	}

	// A replay takes many seconds, so the best guesses come first: the first deploy, and the last few steps.
	whole := v.sequence
	for n := 1; n < len(whole.steps)-1; n *= 2 {
		if fails(sequence{whole.machines, whole.traits, slices.Concat(whole.steps[:1], whole.steps[len(whole.steps)-n:])}) {
			break
		}
	}

	whole = v.sequence
	rapid.Check(silent{t}, func(t *rapid.T) {
		part := sequence{whole.machines, drawPart(t, whole.traits), whole.steps}
		if last := len(whole.steps) - 1; last > 0 {
			part.steps = slices.Concat(whole.steps[:1], drawPart(t, whole.steps[1:last]), whole.steps[last:])
		}
		if fails(part) {
			t.Fatal("violated")
		}
	})
	return v
}

// drawPart draws some of the elements, in their order. It shrinks towards none.
func drawPart[E any](t *rapid.T, all []E) []E {
	return slices.DeleteFunc(slices.Clone(all), func(E) bool { return !rapid.Bool().Draw(t, "keep") })
}

// silent keeps rapid from ending the test, which reports violations itself and goes on.
type silent struct{ testing.TB }

func (silent) Logf(string, ...any)   {}
func (silent) Log(...any)            {}
func (silent) Errorf(string, ...any) {}
func (silent) Failed() bool          { return false }
