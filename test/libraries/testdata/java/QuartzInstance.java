import static org.quartz.JobBuilder.newJob;
import static org.quartz.SimpleScheduleBuilder.repeatSecondlyForever;
import static org.quartz.TriggerBuilder.newTrigger;

import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Properties;
import org.quartz.DisallowConcurrentExecution;
import org.quartz.Job;
import org.quartz.JobExecutionContext;
import org.quartz.Scheduler;
import org.quartz.SchedulerException;
import org.quartz.impl.StdSchedulerFactory;
import org.quartz.utils.ConnectionProvider;
import org.quartz.utils.DBConnectionManager;
import org.springframework.core.io.ClassPathResource;
import org.springframework.jdbc.datasource.init.ResourceDatabasePopulator;

/**
 * One instance of a clustered Quartz scheduler, with Connector/J and HikariCP. Its arguments are
 * INSTANCE URL LOCK [JOBS], where LOCK is the value of acquireTriggersWithinLock. With JOBS, it first creates Quartz's
 * tables, and that many jobs, each of which fires every two seconds.
 *
 * <p>It prints "JOB TIME" for each firing, where TIME is the scheduled time in milliseconds. It runs until it is killed.
 */
public class QuartzInstance {
    static final HikariDataSource POOL = new HikariDataSource();

    public static class Report implements Job {
        @Override
        public void execute(JobExecutionContext context) {
            System.out.println(context.getJobDetail().getKey().getName() + " " + context.getScheduledFireTime().getTime());
        }
    }

    /** Its trigger is blocked while it runs, and a further transaction releases it. */
    @DisallowConcurrentExecution
    public static class ExclusiveReport extends Report {}

    public static void main(String[] args) throws SchedulerException {
        POOL.setJdbcUrl(args[1]);
        POOL.setUsername(System.getenv("DB_USER"));
        POOL.setPassword(System.getenv("DB_PASSWORD"));
        DBConnectionManager.getInstance().addConnectionProvider("pool", new Pool());
        var scheduler = new StdSchedulerFactory(properties(args[0], args[2])).getScheduler();
        if (args.length > 3) {
            createTables();
            createJobs(scheduler, Integer.parseInt(args[3]));
        }
        scheduler.start();
    }

    static Properties properties(String instance, String lock) {
        var properties = new Properties();
        properties.setProperty("org.quartz.scheduler.instanceId", instance);
        // An instance that loses a race for a trigger would otherwise rest for 30 seconds.
        properties.setProperty("org.quartz.scheduler.idleWaitTime", "3000");
        properties.setProperty("org.quartz.threadPool.threadCount", "4");
        properties.setProperty("org.quartz.jobStore.class", "org.quartz.impl.jdbcjobstore.JobStoreTX");
        properties.setProperty("org.quartz.jobStore.dataSource", "pool");
        properties.setProperty("org.quartz.jobStore.isClustered", "true");
        properties.setProperty("org.quartz.jobStore.acquireTriggersWithinLock", lock);
        return properties;
    }

    static void createTables() {
        var script = new ResourceDatabasePopulator(new ClassPathResource("org/quartz/impl/jdbcjobstore/tables_mysql_innodb.sql"));
        script.setCommentPrefixes("#", "--");
        script.execute(POOL);
    }

    static void createJobs(Scheduler scheduler, int count) throws SchedulerException {
        for (int n = 1; n <= count; n++) {
            var name = "job" + n;
            var job = newJob(n % 2 == 0 ? Report.class : ExclusiveReport.class).withIdentity(name).build();
            scheduler.scheduleJob(job, newTrigger().withIdentity(name).withSchedule(repeatSecondlyForever(2)).build());
        }
    }

    static class Pool implements ConnectionProvider {
        @Override
        public Connection getConnection() throws SQLException {
            return POOL.getConnection();
        }

        @Override
        public void initialize() {}

        @Override
        public void shutdown() {}
    }
}
