/** The meaning and the remedy of each problem and notice in a status. The server supplies the English text. */
export const problems: Record<string, readonly [meaning: string, remedy: string]> = {
  // Availability
  frequent_failovers: [
    "主库在 10 分钟内多次发生故障。",
    "在切换历史中查看原因和当时正在执行的语句。可以用规则拒绝某条语句。",
  ],
  statement_refused: [
    "某条语句已使两个 mysqld 崩溃，自动规则暂时拒绝该语句。",
    "修改该语句或升级 MySQL。删除该规则即可重新允许执行。",
  ],
  no_master: [
    "据该节点所知，当前没有成员接受写入。",
    "如果已有成员当选并正在回放日志，请等待，不要重启它。否则请处理各成员的问题。",
  ],
  no_eligible_member: [
    "运行中的投票成员的数据都不一致或未经校验，自动升主可能丢失已确认的写入。",
    "恢复一个数据正确的成员，或用 'phxsql promote' 强制提升一个成员。",
  ],
  cut_off: [
    "该节点连不上多数派或 leader：其读写端口拒绝客户端，数据逐渐过期。其他成员中可能仍有主库。",
    "请打开其他成员的控制台。如果都无响应，请启动它们或修复网络。只有多数派永久丢失时，才参阅 'phxsql recover-quorum --help'。",
  ],
  no_leader: ["该节点不知道谁是 leader，或连不上主库。", "确认多数派在运行，且成员之间的端口互通。"],
  no_lease: ["多数派未及时应答 leader。", "检查网络，以及其他成员的磁盘和负载。"],
  nobody_able: ["leader 无法提供服务，也没有其他成员能接管。", "排除原文中的原因，或先处理其他成员的问题。"],
  paused: ["故障切换已暂停，该节点不会接管。", "如需提前结束，执行 'phxsql resume'。"],
  on_probation: ["该节点刚出现过磁盘或 MySQL 实例异常。", "到期自动解除。反复出现时，请排查原文中提到的异常。"],
  clock_skewed: ["设置了仅用于故障演练的环境变量 PHXSQL_DRILL_CLOCK。", "删除该环境变量，然后重启节点。"],

  // The clients' path
  name_lookup_failed: ["主机名解析失败，新客户端无法连到 MySQL 实例。", "检查该机器的域名服务器。"],
  port_unreachable: ["该节点连不上一个客户端端口。", "检查原文中的地址，以及防火墙和网络。"],
  port_blocked: ["其他成员都连不上该节点的一个客户端端口。", "检查该机器的防火墙，以及它通告的地址。"],
  too_many_connections: [
    "连接数已达上限，新客户端被拒绝。",
    "在“SQL 分析”中终止空闲会话，或在“集群管理”中调高 engine.max_connections 或 proxy.max_connections。",
  ],
  too_many_files: ["文件描述符已耗尽，新客户端被拒绝。", "调高服务的 LimitNOFILE，或减少连接数。"],
  server_unavailable: ["MySQL 实例不接受新连接。", "查看 mysqld 的错误日志，以及该实例所在成员的问题。"],
  member_tls_failed: [
    "该节点与另一成员的 TLS 握手失败，无法转发客户端。",
    "比较两台机器的时钟，并执行 'phxsql secret status'。",
  ],
  no_route: ["集群有主库，但该节点无法把客户端转给它。", "查看其他问题，以及是否有未结束的切换或闪回。"],
  certificate_expired: [
    "有证书不在有效期内，连接被拒绝。",
    "如果是自备的证书，请更换原文中指出的文件；否则请校准各机器的时钟。",
  ],
  certificate_expiring: ["有证书即将过期。", "如果是自备的证书，请更换原文中指出的文件；否则请检查各机器的时钟。"],
  connections_near_limit: [
    "连接数接近上限。",
    "在“SQL 分析”中终止空闲会话，或在“集群管理”中调高 engine.max_connections 或 proxy.max_connections。",
  ],
  files_near_limit: ["文件描述符即将耗尽。", "调高服务的 LimitNOFILE，或减少连接数。"],
  access_log_incomplete: [
    "访问日志最近丢弃了记录。",
    "检查数据目录所在磁盘的剩余空间和速度，或关闭 access_log.writes。",
  ],
  logins_denied: ["大量登录因客户端自身的原因失败，例如密码错误。", "检查应用的账号、密码和 TLS 配置。"],

  // Locks and slow statements
  writes_blocked: [
    "主库上有会话长时间等待同一个会话持有的锁。",
    "除非阻塞源必须执行完毕，否则请结束它；其事务会回滚。原文给出了该会话和相应的命令。",
  ],
  auto_increment_near_limit: [
    "有自增列已用掉取值范围的 80% 以上，耗尽后插入会失败。",
    "把该列及引用它的列改为更大的类型，例如 BIGINT。",
  ],

  // Connections between members
  unreachable: ["最近没有收到该成员的消息。", "启动它的 phxsql 服务，或检查成员之间的网络。"],
  wrong_secret: ["两个节点的集群密钥不一致。", "比对两台机器的 cluster.secret_file 和时钟，并停止不属于本集群的节点。"],
  wrong_cluster: ["其他集群的节点占用了本集群的地址。", "检查地址，或停止该节点。"],
  address_unreachable: [
    "另一个成员在运行，但该节点连不上它通告的地址。",
    "修正那个成员的 advertise.host、DNS 或防火墙。",
  ],
  name_lookup_failing: ["某个成员的主机名解析失败，目前使用记住的地址。", "检查该机器的域名服务器。"],
  name_unresolved: ["某个成员的主机名解析失败，且无法连上它。", "检查该机器的域名服务器，以及那个成员的 DNS 记录。"],
  clock_differs: ["该成员的时钟与多数成员不一致。", "用 NTP 校准该机器的时钟。"],
  clocks_disagree: ["各成员的时钟互不一致，无法确定正确的时间。", "用 NTP 校准所有机器的时钟。"],
  wrong_series: ["新节点的 MySQL 大版本与集群不一致。", "在该机器上重新执行 'phxsql setup'，并指定集群的 --series。"],
  release_downgraded: [
    "某个成员改用了较早的 PhxSQL 版本，缺少集群可能正在使用的功能。",
    "在该机器上安装较新的版本并重启服务，或替换该成员。",
  ],
  mixed_vendors: [
    "部分成员运行 MySQL，其他成员运行 Percona Server。",
    "在所有成员上安装同一厂商的版本，然后执行 'phxsql rolling-restart'。",
  ],
  wrong_log: ["该节点的日志已丢失或被更换。", "挂回原来的数据目录（绝不能用快照），或替换该成员。"],
  lost_state: ["该节点的磁盘被回滚过，因此暂不投票。", "启动其他成员，之后它会自动恢复。"],
  history_conflict: [
    "磁盘被回滚或复制，导致两个节点提交了不同的事务。",
    "不要删除任何数据，先按手册中的“历史冲突”选择要保留的历史。",
  ],
  wrong_key: [
    "某台机器使用了成员的 ID，却没有该成员的节点密钥。",
    "停止它。如果确是该成员丢失了 node.key，请替换该成员。",
  ],
  duplicate_node: ["两台运行中的机器使用同一个 node.id。", "保留地址与 'phxsql member list' 一致的那台，停止另一台。"],
  secret_changes: ["密钥轮换正在等待另一个节点。", "在所有节点上放置相同的密钥文件。"],
  other_secret: [
    "密钥文件被替换，但没有保留正在使用的旧密钥。",
    "把旧密钥放回为 cluster.secret.second，或用新密钥重启所有节点。",
  ],

  // Virtual IP and zones
  virtual_ip_unassigned: [
    "没有成员持有虚拟 IP。",
    "暂时使用成员自己的地址。多数派必须在运行、版本支持此功能，且 proxy.virtual_ip 相同。",
  ],
  virtual_ip_unusable: ["该节点无法持有虚拟 IP。", "排除原文中的原因，例如网卡状态、所在网段或进程权限。"],
  virtual_ip_conflict: [
    "另一台机器在应答虚拟 IP。",
    "从那台机器上删除此地址，或把 proxy.virtual_ip 改为未被占用的地址。",
  ],
  virtual_ip_differs: ["各成员配置文件中的虚拟 IP 不一致。", "在“集群管理”中为所有成员设置 proxy.virtual_ip。"],
  zone_majority: ["失去某个可用区，集群就会停止服务。", "把投票成员分布到至少三个可用区，第三个可以只有见证节点。"],
  zone_unknown: ["首选可用区中没有保存数据的投票成员。", "修正 switchover.prefer_zone，或各成员的 node.zone。"],
  preferred_member_unknown: ["首选成员中没有保存数据的投票成员。", "在“集群管理”中修正 switchover.prefer。"],
  switchover_waiting: ["计划内切换正在等待客户端的工作或数据比对完成。", "无需处理。其间新的 DDL 会一同等待。"],
  master_pinned: ["当前主库由运维人员指定，不会自动切回首选成员。", "如需切回，在“集群管理”中把首选成员设为主库。"],
  in_maintenance: ["运维人员已让该成员进入维护状态。", "执行 'phxsql maintenance end' 使其恢复服务。"],

  // Membership
  blank: [
    "该节点不属于任何集群。",
    "如果它曾是成员，请挂载其数据盘并重启。只有新建集群时，才在一个节点上执行 'phxsql init'。",
  ],
  joining: ["该节点正在加入集群。", "等待即可。"],
  join_waits: ["加入过程正在重试某一步。", "如果持续出现，请排除原文中的原因。"],
  sql_file_failed: [
    "新集群的 SQL 文件未执行完。",
    "修正文件后用空数据目录重建；或手动补完，再去掉 bootstrap.sql_file 并重启该主机。",
  ],
  bootstrap_waits: ["自动成员管理正在重试某一步。", "如果持续出现，请排除原文中的原因。"],
  starting: ["该节点正在询问其他主机。", "等待即可。"],
  creating: ["该节点正在创建集群。", "等待即可。"],
  hosts_unreachable: ["部分主机无响应，暂不能创建集群。", "启动 bootstrap.members 中的所有主机。"],
  lists_differ: ["各主机的 bootstrap.members 不一致。", "在所有主机上使用相同的列表。"],
  not_listed: ["该主机不在集群的主机列表中。", "在一个成员上执行 'phxsql member set'。"],
  not_created: ["集群尚未创建。", "用相同的 bootstrap.members 启动所有主机，并按原文的提示处理。"],
  several_clusters: ["列出的主机属于不同的集群。", "修正 bootstrap.members，或停止另一个集群的节点。"],
  creation_refused: ["所有主机都为空，但不允许创建集群。", "挂载各成员的磁盘，或按原文的提示处理。"],
  outdated_member_list: ["该节点的 bootstrap.members 与集群的主机列表不一致。", "更新该节点的配置。"],
  creation_allowed: ["如果所有磁盘都丢失，该节点会创建一个空集群。", "设置 bootstrap.create = false。"],
  backup_target_refused: [
    "本集群是派生集群，其备份目标中存有原集群的备份，或无法读取。",
    "为它设置独立的 backup.target，或不设置。",
  ],
  removed: ["该节点已被移出集群。", "停止它，并在集群恢复健康后删除其数据。它只能以新的 node.id 重新加入。"],
  id_taken: ["该节点的 ID 已被使用，集群拒绝其加入。", "改用从未使用过的 node.id。"],
  address_taken: ["该节点的地址已被其他成员使用，集群拒绝其加入。", "改用其他地址，或替换那个成员。"],
  member_alive: ["要替换的成员仍在运行。", "先停止那个成员。"],
  member_unreachable: ["有成员不可达，成员变更暂时无法进行。", "按原文的提示检查成员的地址和网络。"],
  other_cluster: ["该节点或其令牌属于另一个集群。", "检查要加入的地址，或使用空的数据目录。"],
  too_many_members: ["成员数已达上限。", "先移除一个成员。"],

  // MySQL server and replication
  engine_crashed: ["mysqld 异常退出，或无法启动。", "查看其错误日志。节点会自动重启 mysqld，并重建损坏的数据。"],
  engine_stalled: ["mysqld 无响应。", "主库会让出 leader 身份并重启 mysqld；从库只报告该问题。请检查数据盘和会话。"],
  commit_stalled: ["有会话在提交，但没有任何内容写入 binlog。", "节点会让出 leader 身份。请检查会话、错误日志和磁盘。"],
  replication_stopped: ["该从库的复制因错误而中断。", "会自动重试。详见 mysqld 的错误日志。"],
  replication_lags: [
    "该从库落后超过 10 秒。",
    "如果正在回放大事务或 DDL，请等待，不要重启它。否则请检查锁等待、CPU、磁盘和无主键的表。",
  ],
  replication_stands: [
    "该从库有延迟，且超过 10 秒没有回放完任何事务。",
    "回放大事务或 DDL 时属正常现象。否则请在“SQL 分析”中查找持有锁的会话。",
  ],
  step_failing: ["该节点的某个操作失败，正在重试。", "如果持续出现，请排除原文中的原因。"],
  fulltext_not_rebuilt: [
    "崩溃或克隆之后，该节点上的 FULLTEXT 搜索可能漏掉行。",
    "从库会在后台重建大表；否则请在主库上重建原文中列出的表。",
  ],
  keyring_missing: [
    "mysqld 没有加密表的密钥，无法读取或修改这些表。",
    "设置或挂载 encryption.key_dir，或把自己的 keyring 加入该节点的 MySQL 安装目录，然后重启该节点。",
  ],
  not_encrypted: ["该节点已启用静态加密，但仍有数据以明文存储。", "请查看 phxsql encryption status。"],
  events_off: ["定时事件没有运行。", "在“集群管理”中把 engine.run_events 设为 true。只读的数据库须先恢复可写。"],
  grants_not_converted: ["升级之后，带通配符的授权尚不生效。", "替换原文中列出的授权和对象。"],

  // Data consistency
  diverged: [
    "MySQL 实例上存在复制日志之外的事务。",
    "节点会自动克隆其他成员，原数据保留在 data.old。请查明是谁直接写入了该实例。",
  ],
  rebuilding: ["该节点需要或正在克隆其他成员的数据。", "等待即可，进度见“集群管理”。唯一能接管的从库会推迟重建。"],
  unproved: ["该节点的新数据尚未完成校验，暂不提供读服务。", "等待即可。校验要求主库存在且能连上该节点。"],
  rows_differ: [
    "数据与主库不一致；迁移期间则是与源库不一致。",
    "与主库不一致的成员会自动修复或重建，详见“主库切换”中的事件。迁移时请执行 'phxsql import abort' 后重新导入。",
  ],
  master_outvoted: ["两个从库彼此一致，却与主库不同。", "判断哪一方的数据正确，再按原文的提示处理。"],

  // Disks and log retention
  log_stalled: ["日志盘无响应。", "检查该磁盘的错误和负载；网络存储还要检查网络。"],
  data_stalled: ["数据盘无响应。", "检查该磁盘的错误和负载；网络存储还要检查网络。"],
  log_disk_full: ["日志盘已满。", "释放空间，节点会自动恢复。绝不要删除数据目录下 log 中的文件。"],
  data_disk_full: ["数据盘已满。", "释放空间，节点会自动恢复。绝不要删除数据目录下 log 中的文件。"],
  data_disk_fails: ["数据盘写入失败。", "如果磁盘已损坏，请替换该成员。"],
  disk_low: ["剩余空间低于 health.min_free。", "释放空间。"],
  log_large: [
    "复制日志接近上限且无法清理。",
    "启动或移除落后的成员，启动或注销 binlog 订阅端，或结束处于 prepared 状态的 XA 事务。",
  ],
  log_fills_disk: ["复制日志无法清理，且即将占满所在的卷。", "消除 log_large 指出的原因，或扩容该卷。"],
  writes_refused: [
    "复制日志即将占满磁盘，主库因此变为只读。",
    "消除 log_large 指出的原因，或扩容该卷。写入会自动恢复。",
  ],
  reader_lost: ["某个 binlog 订阅端所需的日志已被清理。", "让它重做快照，或执行 'phxsql reader forget NAME'。"],

  // Configuration
  options_differ: [
    "该节点的 mysqld 参数与集群不一致。",
    "需要重启才生效的参数：从库会自动依次重启，主库请先切换。初始化时确定的参数：修正配置后重新加入该成员。" +
      "如果设置了 engine.ignore_cluster_options，请将其删除并重启节点。",
  ],
  buffer_pool_too_large: [
    "集群的缓冲池大小超出了该节点的内存。",
    "在“集群管理”中调低或取消 engine.buffer_pool_size，或增加内存后重启节点。",
  ],
  buffer_pool_resizing: ["缓冲池尚未调整到新的大小。", "等待即可；如果原文中有提示，则执行 'phxsql rolling-restart'。"],
  unsafe_cascades: [
    "MySQL 在 SQL 层执行级联外键，可能留下孤儿行。",
    "按原文的提示改用原生外键，然后执行 'phxsql orphans'。",
  ],
  time_zone_missing: [
    "该机器无法识别集群的时区，NOW() 返回 UTC 时间。",
    "更新 tzdata 后执行 'phxsql rolling-restart'。如果名称有误，请修改 engine.time_zone。",
  ],
  reads_forwarded: ["该节点的只读端口正把新会话转发到其他成员。", "无需处理。"],
  tls_passthrough: ["某个选项使 mysqld 自行终止 TLS，该模式已弃用。", "删除原文中指出的选项，然后重启节点。"],
  not_enforced: ["某项安全设置没有生效，或可能使节点自身无法登录。", "删除该设置，或改用原文中的替代方案。"],
  performance_schema_off: [
    "该节点关闭了 Performance Schema，该模式已弃用。",
    "删除 engine.performance_schema = false，然后重启节点。",
  ],
  account_hosts: [
    "mysqld 看不到客户端地址，因此账号的主机部分不能照常匹配。",
    "按原文的提示启用客户端地址；或把 proxy.account_hosts 设为 ignore，接受所有客户端都被视为 localhost。",
  ],
  engine_outdated: ["该节点的 MySQL 版本已过时、维护期很短或未经测试。", "安装 LTS 系列的最新补丁版本。"],
  alert_not_delivered: [
    "最近一次调用心跳 URL 或 Webhook 失败。",
    "用 phxsql alert test 检查接收方，或用 phxsql alert set 更换 URL。",
  ],
  client_addresses: [
    "该节点无法把客户端地址传给 mysqld，所有客户端都被视为 localhost。",
    "放开 seccomp 和 pidfd_getfd 系统调用（容器中需要 SYS_PTRACE），然后重启节点。",
  ],

  // Backups
  backup_key_differs: [
    "该节点配置中的备份公钥与其他成员不同，备份继续使用原公钥。",
    "为所有成员配置相同的公钥并重启，或用 phxsql config set 设置 backup.public_key。",
  ],
  backups_off: ["备份未开启，被删除的表或丢失的集群无法恢复。", "按“备份恢复”中的说明配置备份。"],
  backup_stopped: ["日志归档或全量备份失败，新提交的事务可能没有备份。", "检查备份目标的挂载、凭据、权限和剩余空间。"],
  backup_lost: ["未过期的备份已从存储桶中消失。", "请在历史版本过期之前运行 phxsql backup history。"],
  backup_not_deleted: ["备份存储拒绝删除过期的备份。", "授予删除权限，或让 backup.keep 不短于存储桶的锁定期。"],
  backup_member_unable: ["该节点没有空间做全量备份，或在失败后把备份交给了其他成员。", "排除原文中的原因。"],
  backup_target_unwritable: ["该节点无法写入备份目标。", "检查该机器上备份目标的挂载、凭据和权限。"],
  backup_target_not_shared: ["各成员看到的备份目标不是同一个。", "在所有机器的同一路径挂载共享存储，或改用对象存储。"],
  backup_not_restorable: [
    "备份无法恢复到最新位置，或检查发现备份有误。",
    "集群会自动重做全量备份并再次演练。'phxsql backup check' 可列出损坏的对象。",
  ],
  backup_ambiguous: [
    "备份目标中有本集群的另一条较新的时间线。",
    "停止正在运行的集群副本，并删除不需要的时间线。在此之前，恢复时请指定 --cluster。",
  ],
  backup_not_tried: ["到期的恢复演练一直无法完成。", "排除原文中的原因，例如磁盘空间不足。"],

  // Migration and standby clusters
  not_followed: ["集群当前没有从源库复制。", "确认每个成员都能连上源库。'phxsql import status' 会显示详情。"],
  source_refuses: ["leader 无法读取源库的 binlog。", "确认每个成员都能连上源库，且账号具有复制权限。"],
  import_paused: ["源库的某个事务无法回放，迁移已暂停。", "用 'phxsql import status' 查看该事务，再重试、替换或跳过。"],
  not_taken_over: ["最近一次割接失败，复制仍在继续。", "按原文的提示处理后，重新执行 'phxsql import finish'。"],
};
