// Package diagnose collects the archive that 'phxsql diagnose' writes for a bug report.
//
// Collect runs in the command. It queries each member's admin API directly, so it needs neither a
// quorum nor mysqld. Node.Report runs on a member, and adds what only that machine knows.
//
// The archive must contain neither secrets nor row data. Everything in it has passed an allow-list,
// so that a new field, log attribute or setting is withheld until someone lists it:
//
//   - A string field of the admin API is kept only if verbatimFields names it; see sanitize.
//   - The value of a setting is kept only if it is a number or a switch, or is listed; see settingValue.
//   - Of all other text, only known words outside quotation marks are kept; see filterText.
//
// Each file and each wait has a limit.
package diagnose
