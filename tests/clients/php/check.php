<?php
// phpredis and its sessions against kvs-server: check.php HOST PORT [PASSWORD]. Exits with an error if a check fails.
declare(strict_types=1);

// A page that counts its visits. PHP's own web server runs this file for each request.
if (PHP_SAPI === "cli-server") {
    session_start();
    $visits = $_SESSION["visits"] ?? 0;
    usleep(20_000);
    $_SESSION["visits"] = $visits + 1;
    echo $_SESSION["visits"];
    return;
}

function check(mixed $found, mixed $wanted, string $what): void
{
    if ($found !== $wanted) {
        fwrite(STDERR, "$what: " . json_encode($found) . " instead of " . json_encode($wanted) . "\n");
        exit(1);
    }
}

function now(): float
{
    return hrtime(true) / 1e9;
}

function visit(string $address, string $cookie): mixed
{
    $request = stream_socket_client("tcp://$address") ?: exit(1);
    fwrite($request, "GET / HTTP/1.0\r\nCookie: PHPSESSID=$cookie\r\n\r\n");
    return $request;
}

/** The body of a response. */
function body(mixed $request): string
{
    return explode("\r\n\r\n", stream_get_contents($request), 2)[1];
}

[$host, $port, $password] = [$argv[1], (int) $argv[2], $argv[3] ?? ""];
$store = new Redis();
$store->connect($host, $port);
$password === "" || $store->auth($password);

$store->setOption(Redis::OPT_SERIALIZER, Redis::SERIALIZER_PHP);
$began = now();
check($store->setex("article", 1, ["name" => "lamp"]), true, "SETEX");
check($store->get("article"), ["name" => "lamp"], "GET");
check($store->set("article", "other", ["nx", "px" => 1000]), false, "SET NX of a key that exists");
while ($store->exists("article")) {
    usleep(10_000);
}
check(now() - $began > 0.99, true, "the article lasts a second");
check($store->multi()->incrBy("hits", 5)->expire("hits", 60)->exec(), [5, true], "MULTI");
check($store->del("hits"), 1, "DEL");

$path = "tcp://$host:$port?" . http_build_query($password === "" ? [] : ["auth" => $password]);
$settings = ["session.save_handler=redis", "session.save_path=\"$path\"", "session.gc_maxlifetime=2",
    "redis.session.locking_enabled=1", "redis.session.lock_wait_time=5000", "redis.session.lock_retries=2000"];
$command = [PHP_BINARY, "-S", "127.0.0.1:0", __FILE__];
foreach ($settings as $setting) {
    array_splice($command, 1, 0, ["-d", $setting]);
}
// Two servers, because each of them serves one request at a time.
[$addresses, $errors] = [[], []];
foreach ([1, 2] as $_) {
    $server = proc_open($command, [1 => ["file", "/dev/null", "w"], 2 => ["pipe", "w"]], $pipes);
    register_shutdown_function(fn() => proc_terminate($server));
    preg_match("~http://([0-9.:]+)~", fgets($pipes[2]), $found);
    $addresses[] = $found[1];
    // Keep the pipe open, because the server writes its log to it.
    $errors[] = $pipes[2];
}

// Concurrent requests wait for the session lock, so that no visit is lost.
[$alice, $bob] = [bin2hex(random_bytes(16)), bin2hex(random_bytes(16))];
$visits = array_map(body(...), array_map(fn($number) => visit($addresses[$number % 2], $alice), range(1, 8)));
sort($visits);
check($visits, ["1", "2", "3", "4", "5", "6", "7", "8"], "visits of one session");
check(body(visit($addresses[0], $bob)), "1", "first visit of another session");
$began = now();
check(body(visit($addresses[0], $alice)), "9", "next visit");
while ($store->exists("PHPREDIS_SESSION:$alice")) {
    usleep(10_000);
}
check(now() - $began > 1.99, true, "the session lasts two seconds");
check(body(visit($addresses[0], $alice)), "1", "first visit after the session's lifetime");
echo "phpredis ", phpversion("redis"), ": all well\n";
