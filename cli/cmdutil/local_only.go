package cmdutil

// NoteLocalOnly says how to open the cluster if other machines can't reach it. It follows output that is meant for another machine.
func NoteLocalOnly(st *Streams, isLocalOnly bool) {
	if isLocalOnly {
		st.Info("Only this machine can reach the cluster: '%s cluster set --bind 0.0.0.0' opens it to the network.", ClientProgram())
	}
}
