<?php
// Persistent connections of mysqli, taken and given back as by one request of a web server after
// another. See ../main.go for what each client does.
$env = getenv();
mysqli_report(MYSQLI_REPORT_ERROR | MYSQLI_REPORT_STRICT);
$counted = 0;

function connect(array $env): mysqli
{
    $db = mysqli_init();
    if ($env['DB_CA']) {
        $db->ssl_set(null, null, $env['DB_CA'], null, null);
    }
    $db->real_connect('p:' . $env['DB_HOST'], $env['DB_USER'], $env['DB_PASSWORD'], 'drivers', (int) $env['DB_PORT'], null, $env['DB_CA'] ? MYSQLI_CLIENT_SSL : 0);
    return $db;
}

function work(mysqli $db, string $client, int $id): void
{
    global $counted;
    $insert = 'INSERT INTO entries (client, id, part) VALUES (?, ?, ?)';
    switch ($id % 5) {
        case 0:
            $db->query("INSERT INTO entries (client, id, part) VALUES ('$client', $id, 1)");
            return;
        case 1:
            $db->execute_query($insert, [$client, $id, 1]);
            return;
        case 2:
            $db->begin_transaction();
            $db->query("SELECT n FROM counters WHERE client = '$client'");
            $db->execute_query($insert, [$client, $id, 1]);
            $db->execute_query($insert, [$client, $id, 2]);
            $db->commit();
            return;
        case 3:
            $db->query("UPDATE counters SET n = n + 1 WHERE client = '$client'");
            $counted++;
            return;
        case 4:
            $got = $db->execute_query('SELECT n FROM counters WHERE client = ?', [$client])->fetch_row()[0];
            if ($got < $counted) {
                throw new mysqli_sql_exception("read $got after $counted was acknowledged");
            }
    }
}

for ($id = 1; file_exists($env['RUN']); $id++) {
    do {
        $again = false;
        $db = null;
        try {
            $db = connect($env);
            work($db, $env['CLIENT'], $id);
            echo "done $id\n";
        } catch (mysqli_sql_exception $err) {
            $again = $err->getCode() === 1213;
            $outcome = $db ? '' : ' (while connecting: nothing was done)';
            echo $again ? "again $id\n" : "failed $id {$err->getCode()} {$err->getMessage()}$outcome\n";
        }
        $db?->close();
    } while ($again);
    usleep(1000 * (int) $env['PAUSE']);
}
