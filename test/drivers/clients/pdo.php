<?php
// Persistent connections of PDO, taken and given back as by one request of a web server after
// another. See ../main.go for what each client does.
$env = getenv();
$counted = 0;

function connect(array $env): PDO
{
    $options = [PDO::ATTR_PERSISTENT => true];
    if ($env['DB_CA']) {
        $options[PDO::MYSQL_ATTR_SSL_CA] = $env['DB_CA'];
    }
    return new PDO("mysql:host={$env['DB_HOST']};port={$env['DB_PORT']};dbname=drivers", $env['DB_USER'], $env['DB_PASSWORD'], $options);
}

function run(PDO $db, string $text, array $args, bool $emulated = true): PDOStatement
{
    $statement = $db->prepare($text, [PDO::ATTR_EMULATE_PREPARES => $emulated]);
    $statement->execute($args);
    return $statement;
}

function work(PDO $db, string $client, int $id): void
{
    global $counted;
    $insert = 'INSERT INTO entries (client, id, part) VALUES (?, ?, ?)';
    switch ($id % 5) {
        case 0:
            run($db, $insert, [$client, $id, 1]);
            return;
        case 1:
            run($db, $insert, [$client, $id, 1], false);
            return;
        case 2:
            $db->beginTransaction();
            run($db, 'SELECT n FROM counters WHERE client = ?', [$client])->fetchAll();
            run($db, $insert, [$client, $id, 1]);
            run($db, $insert, [$client, $id, 2]);
            $db->commit();
            return;
        case 3:
            run($db, 'UPDATE counters SET n = n + 1 WHERE client = ?', [$client]);
            $counted++;
            return;
        case 4:
            $got = run($db, 'SELECT n FROM counters WHERE client = ?', [$client], false)->fetchColumn();
            if ($got < $counted) {
                throw new PDOException("read $got after $counted was acknowledged");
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
        } catch (PDOException $err) {
            $code = $err->errorInfo[1] ?? 0;
            $again = $code === 1213;
            $outcome = $db ? '' : ' (while connecting: nothing was done)';
            echo $again ? "again $id\n" : "failed $id $code {$err->getMessage()}$outcome\n";
            if ($db?->inTransaction()) {
                $db->rollBack();
            }
        }
    } while ($again);
    usleep(1000 * (int) $env['PAUSE']);
}
