/** The description of each cluster-wide setting. The server supplies the English text. */
export const settings: Record<string, string> = {
  "access_log.enabled": "记录登录、DDL、账号语句和被拒绝的操作。",
  "access_log.max_size": "每个节点上 access.log 及其旧文件可用的磁盘空间。最旧的记录会被删除。",
  "access_log.writes": "启用访问日志后，同时记录修改行或提交事务的语句。",
  "admin.open_metrics": "无需认证即可读取监控指标。为 false 时需要 viewer 角色的令牌。",
  "audit.enabled": "定期执行一致性校验。",
  "audit.interval": "两轮全表校验之间的最短间隔。",
  "audit.max_interval": '一轮校验耗时达到一分钟时，间隔为其耗时的九倍，但不超过此上限。"0s" 表示间隔固定。',
  "audit.max_rate":
    "提交延迟和复制延迟不受影响时，audit.rate 和 audit.prove_rate 可自动升到的每秒行数。设得低于默认值的速率不会上升。",
  "audit.prove_rate": "成员的新数据在提供读服务之前与主库校验时，每秒读取的行数。",
  "audit.rate": "有负载时每个成员每秒读取的行数。校验期间，提交大约每两秒会延迟几毫秒。",
  "backup.interval": "两次全量备份之间的间隔。",
  "backup.keep": "保留期：按时间点恢复最多可以回溯多久。",
  "backup.keep_daily": "即使超过 backup.keep，也保留每天第一个全量备份的天数。",
  "backup.keep_monthly": "保留每月第一个全量备份的月数。",
  "backup.keep_weekly": "保留每周第一个全量备份的周数。每周从周一开始。",
  "backup.log_delay":
    "提交的事务在归档前最多积攒多久，上限为 30 秒。延迟越长，对存储桶的请求越少，但整个集群丢失时，备份会缺少相应秒数的事务。",
  "backup.member": "负责发送备份的成员的 ID 或名称，仅在它是从库时生效。为空时由任一从库发送。",
  "backup.public_key":
    "用于加密备份的公钥。'phxsql backup key' 可生成密钥对，私钥请保存在集群之外。\"none\" 表示不加密。",
  "backup.target":
    '所有节点在同一路径都能访问的目录（如网络存储），或兼容 S3 的对象存储："s3://BUCKET/FOLDER?endpoint=https://HOST:PORT"。为空时不备份。',
  "backup.time":
    '全量备份的开始时刻，如 "02:30"（UTC）或 "02:30 Asia/Shanghai"。此时 backup.interval 必须是 24 小时的约数或倍数。为空时不限。',
  "backup.verify": '两次恢复演练之间的间隔。演练时，一个从库把最新备份恢复到临时集群并校验全部数据。"0s" 表示不演练。',
  "consensus.lease": "领导者收不到多数派应答时还能继续服务的时间，至少为三个心跳。主库崩溃后的故障切换比它略长。",
  "copy.rate": "克隆、全量备份等数据复制合计的每秒最大字节数。复制拖慢提交时，最低降到该值的十六分之一。",
  "encryption.accept_shared_volume":
    "即使 key_dir 与数据位于同一个卷，也把成员视为已加密。这样一来，该卷的副本可以被解密。",
  "engine.buffer_pool_size": "InnoDB 缓冲池的大小。在专用机器上建议使用一半以上的内存。集群级的值会在线调整缓冲池。",
  "engine.max_connections": "mysqld 中客户端会话数的上限。",
  "engine.run_events": "在主库上运行定时事件。从备份恢复的新集群会关闭此项。",
  "engine.time_zone":
    '集群的时区，如 "Asia/Shanghai"，即 MySQL 的 SYSTEM 时区，NOW() 默认使用它。为空时，所有节点使用首个主库所在机器的时区。',
  "flow.max_lag":
    '最佳候选从库的复制延迟上限。主库通过限制提交速度来保持该上限，从而限制故障切换时的积压。"0s" 表示关闭流控。',
  "flow.max_transaction_rows":
    "单个事务最多可修改的行数，至少为 100000，0 表示不限。主库大约每秒检查十次，并以错误 1197 拒绝更大的事务。",
  "log.keep": "即使没有成员需要也保留的日志量。成员短暂离线后可由此追平。",
  "log.keep_for":
    '为闪回和 binlog 订阅保留日志的时长，如 "72h"，前提是不超过 log.limit 的一半，且磁盘还能容纳一份数据。"0s" 表示关闭。为空时是 24 小时，除非 log.keep 低于默认值。',
  "log.limit":
    '为落后的成员保留的日志上限，至少为 log.keep 的两倍。超出部分在多数派回放后清理，仍需要它的成员改用克隆。"0B" 表示卷容量的四分之一，最多为 32GiB 与数据量中的较大者。剩余空间不足时上限会降低。',
  "proxy.account_hosts":
    '内核或容器不允许传递客户端地址时的行为。"enforce"：其他机器上的客户端只能使用主机为 % 的账号；"warn"：视为 localhost 并报告；"ignore"：视为 localhost 且不报告。新集群会把 "warn" 改为 "enforce"。',
  "proxy.client_addresses":
    "把客户端地址传给 mysqld。为 false 时，所有客户端都被视为 'user'@'localhost'。新集群会将其设为 true。",
  "proxy.replay_transactions": "是否在新主库上重放未提交的事务。为 false 时，这些事务在主库变更时收到错误 1213。",
  "proxy.refuse_crashing_for": '某条语句使两个成员的 mysqld 崩溃后，自动规则拒绝该语句的时长。"0s" 表示不添加规则。',
  "proxy.connect_timeout": "新连接等待主库的最长时间，超时后返回错误。",
  "proxy.unready_wait": "节点停止、重启或进入维护时，在 /readyz 开始失败后继续接受连接的最短时间。",
  "proxy.balancer_wait": "等待负载均衡器摘除或重新加入节点的最长时间。0s 表示不等待。",
  "proxy.drain_wait": "节点退出服务时，等待客户端自行关闭连接的时间；之后节点在事务之间关闭连接。",
  "proxy.log_clients": "把每次登录、登录失败和断开记录到数据目录的 clients.log。",
  "proxy.max_connections": "每个客户端端口的连接数上限。",
  "proxy.reads":
    '只读端口的读一致性。"fresh" 能读到此前已确认的全部提交。时长（如 "500ms"）表示允许的最大延迟。"any" 读取实例现有的数据，受 read_port.max_staleness 限制。',
  "proxy.require_tls": "拒绝不使用 TLS 的客户端。",
  "proxy.tls_legacy_ciphers": "同时接受使用 CBC 和 SHA-1 的 TLS 1.2 加密套件，供旧客户端使用。",
  "proxy.virtual_ip":
    "成员所在网段中未被占用的 IPv4 或 IPv6 地址。集群把它保持在一个成员上，由该成员的客户端端口接受连接。",
  "read_port.forward":
    '何时把新会话转发到其他成员。"stale"：本节点有延迟、被隔离或正在重建时。"master"：本节点是主库时也转发。"never"：从不转发。',
  "read_port.max_staleness":
    '数据延迟达到该值后，端口拒绝所有查询，除非 proxy.reads 为时长或会话设置了 @phxsql_reads。不会中断事务或导出。"0s" 表示不限。',
  "replication.batched_apply":
    "每秒超过 200 个事务时，从库收集 50 ms（CPU 饱和时最多 200 ms）内的事务并合并回放，可节省大部分 CPU 时间。速率较低时也会合并事务内的语句。从库的 SHOW REPLICA STATUS 和动态 SQL 可能在 250 ms 内显示 GTID 空洞；其他读取 GTID 集合的语句得到准确值，但会使合并暂停同样长的时间。为 false 时不合并。",
  "replication.concurrent_alter":
    "从库与主库同时执行耗时的 ALTER TABLE。为 false 时，从库在主库完成后才开始，故障切换需要等待它们。以主库的值为准。",
  "replication.group_commit":
    "主库 CPU 饱和时，提交会短暂地互相等待，以共用一轮共识。写会话达到 32 个时，mysqld 还会改用 SCHED_BATCH 调度策略。为 false 时提交从不等待，调度策略也不变。",
  "replication.max_reader_delay":
    "从库上客户端的锁最多可以使复制等待多久，至少为 1s，0s 表示不限。超时后，造成阻塞的会话以错误 1152 终止。",
  "slow_log.enabled":
    "记录被终止、超时或耗时达到 long_query_time 的语句。未设置该参数时，阈值为 1 秒。mysqld 自身的 slow_query_log 对此日志没有影响。",
  "slow_log.max_size": "每个节点上 slow.log 及其旧文件可用的磁盘空间。最旧的记录会被删除。",
  "switchover.drain":
    "切换开始后，未提交的事务还可以执行多久，之后将在新主库上重放或被回滚；最多为 switchover.limit 的一半。",
  "switchover.limit": "计划内切换的时限。超时后切换中止，原主库继续服务。",
  "switchover.prefer": '首选主库的 ID，按优先级从高到低排列，如 "1,2"。',
  "switchover.prefer_zone": "优先担任主库的可用区，优先级低于 switchover.prefer 中的成员。",
  "switchover.return_after": '集群保持稳定多久之后，主库切回首选成员。"0s" 表示不切回。',
  "validate_password.changed_characters_percentage":
    "用户用 REPLACE 修改自己的密码时，必须与当前密码不同的字符所占的百分比。",
  "validate_password.check_user_name": "拒绝与会话的用户名相同或与其倒序相同的密码。",
  "validate_password.enabled": "拒绝不符合策略的密码。",
  "validate_password.length": "最少字符数。",
  "validate_password.mixed_case_count": "小写字母和大写字母各自的最少个数。",
  "validate_password.number_count": "数字的最少个数。",
  "validate_password.policy":
    '"LOW" 只检查长度。"MEDIUM" 还检查三类字符的个数。由于无法配置字典，"STRONG" 等同于 "MEDIUM"。',
  "validate_password.special_char_count": "字母和数字以外的字符的最少个数。",
};
