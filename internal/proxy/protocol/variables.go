package protocol

// Variable returns the recorded value of one variable; see RecordVariables.
func (c *Conversation) Variable(name string) (value string, reported bool) {
	value, reported = c.parser.variables[name]
	return value, reported
}
