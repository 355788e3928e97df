package cells

import "errors"

// ErrPauseTooLong is returned when instances had to be resumed before the work that needed the pause was done.
var ErrPauseTooLong = errors.New("the pause has reached its limit")
