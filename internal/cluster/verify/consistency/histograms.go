package consistency

// histogramRule compares which columns have a histogram, and with which settings. The buckets are not compared, because
// they come from a random sample, and the master updates them at times that the log does not show. A difference is
// advisory: it changes plans but no results, and the member that differs may have the only copy of a wanted histogram.
const histogramRule = "histograms/1"

// histogramSettings selects the part of a histogram that its statement has specified.
const histogramSettings = `CONCAT_WS(' ', t.histogram->>'$."number-of-buckets-specified"', t.histogram->>'$."auto-update"')`

var histograms = source{
	rule: histogramRule, Table: Table{"information_schema", "COLUMN_STATISTICS"}, where: schemaOf("schema_name"),
	columns: "schema_name table_name column_name histogram", advisory: true,
}

func histogramLine(r row) Line {
	return Line{Name: "histogram on " + r.value("schema_name") + "." + r.value("table_name") + "." + r.value("column_name"), Text: r.text()}
}
