package display

import "regexp"

// errorPhrases replace the parts of an error's text that name Go's functions, system calls or the
// calls between members. They are applied in order.
var errorPhrases = []struct {
	pattern *regexp.Regexp
	plain   string
}{
	{regexp.MustCompile(`call \w+ on node \d+: `), ""},
	{regexp.MustCompile(`dial unix \S*mysqld\.sock: connect: (no such file or directory|connection refused)`), "mysqld is not running"},
	{regexp.MustCompile(`(dial: )?dial tcp[46]?: lookup (\S+?)( on \S+)?: `), "cannot resolve $2: "},
	{regexp.MustCompile(`(dial: )?dial (tcp[46]?|unix) (\S+->)?(\S+): (connect: )?`), "cannot connect to $4: "},
	{regexp.MustCompile(`(read|write) (tcp[46]?|unix) \S*->(\S+): (read: |write: )?`), "lost the connection to $3: "},
	{regexp.MustCompile(`strconv\.\w+: parsing ".*": value out of range`), "the number is out of range"},
	{regexp.MustCompile(`strconv\.(ParseInt|Atoi): parsing ".*": invalid syntax`), "expected an integer"},
	{regexp.MustCompile(`strconv\.ParseUint: parsing ".*": invalid syntax`), "expected an integer that is not negative"},
	{regexp.MustCompile(`strconv\.ParseFloat: parsing ".*": invalid syntax`), "expected a number"},
	{regexp.MustCompile(`strconv\.ParseBool: parsing ".*": invalid syntax`), "expected true or false"},
	{regexp.MustCompile(`\btime: (invalid duration|missing unit in duration|unknown unit ".*" in duration) ".*"`), "expected a duration, such as 90s or 1h30m"},
}

// ErrorText rewords the text of an error for an operator. For example, "dial tcp 10.0.0.2:3308:
// connect: connection refused" becomes "cannot connect to 10.0.0.2:3308: connection refused". It works
// on text, because many errors have come from other members.
func ErrorText(text string) string {
	for _, p := range errorPhrases {
		text = p.pattern.ReplaceAllString(text, p.plain)
	}
	return WithoutHashes(text)
}
