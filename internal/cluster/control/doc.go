// Package control runs the loop that executes the actions that package decide returns: it looks at
// the world, asks for decisions, carries them out, and asks again.
//
// It takes no decisions of its own: what is done, and in which order, is decide.Decide's
// business, and this package only knows how each thing is done.
//
// One goroutine owns the loop. What the loop knows is split into parts, each in a file of its
// own: the leadership, the server, the tail, the data, the health, the clients' ports, the work
// under way, and what people have asked for. Only the methods of a part change its fields. The
// view that decisions see is put together from them. Slow actions run one at a time beside the
// loop, and give their results back to it.
//
// Invariants:
//
//   - Fast actions, closing the gate above all, never wait for a slow one.
//   - What belongs to an earlier life of the server, or to an earlier leadership, never
//     reaches the view.
package control
