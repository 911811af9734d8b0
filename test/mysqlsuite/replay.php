<?php
// Runs statements with mysqli; see Driver in drivers.go. A statement that returns results is
// prepared if possible. It requests no cursor, because mysqlnd hangs on a stock server too if a
// statement with a cursor fails.
mysqli_report(MYSQLI_REPORT_ERROR | MYSQLI_REPORT_STRICT);

function describe($result, $source): string
{
    if (!$result) {
        return "ok $source->affected_rows";
    }
    $text = 'columns';
    foreach ($result->fetch_fields() as $field) {
        $text .= " $field->name:$field->type";
    }
    while ($row = $result->fetch_row()) {
        $text .= ' (' . implode(', ', array_map(fn($value) => $value ?? 'NULL', $row)) . ')';
    }
    return $text;
}

function run_text(mysqli $db, string $sql, array &$out): void
{
    $db->multi_query($sql);
    do {
        $out[] = describe($db->store_result(), $db);
    } while ($db->more_results() && $db->next_result());
}

function run_prepared(mysqli $db, string $sql, array &$out): void
{
    try {
        $statement = $db->prepare($sql);
    } catch (mysqli_sql_exception) {
        run_text($db, $sql, $out);
        return;
    }
    $statement->execute(array_fill(0, $statement->param_count, '1'));
    do {
        $out[] = describe($statement->get_result(), $statement);
    } while ($statement->more_results() && $statement->next_result());
}

$db = new mysqli('127.0.0.1', 'root', '', 'test', (int)$argv[1]);
foreach (explode("\0", stream_get_contents(STDIN)) as $sql) {
    $out = [];
    try {
        if (preg_match('/^(call|select)\b/i', $sql)) {
            run_prepared($db, $sql, $out);
        } else {
            run_text($db, $sql, $out);
        }
    } catch (mysqli_sql_exception $e) {
        $out[] = 'error ' . $e->getCode() . ' ' . strstr($e->getMessage(), 'phxsql');
    }
    echo addcslashes(implode('; ', $out), "\0..\37"), "\n";
}
