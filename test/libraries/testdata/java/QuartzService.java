import static org.quartz.JobBuilder.newJob;
import static org.quartz.SimpleScheduleBuilder.repeatHourlyForever;
import static org.quartz.TriggerBuilder.newTrigger;

import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Instant;
import java.util.Date;
import java.util.Map;
import java.util.Properties;
import org.quartz.Job;
import org.quartz.JobExecutionContext;
import org.quartz.JobKey;
import org.quartz.SchedulerException;
import org.quartz.Trigger;
import org.quartz.impl.jdbcjobstore.JobStoreTX;
import org.quartz.simpl.SimpleClassLoadHelper;
import org.quartz.spi.OperableTrigger;
import org.quartz.spi.SchedulerSignaler;
import org.quartz.utils.ConnectionProvider;
import org.quartz.utils.DBConnectionManager;

/**
 * Quartz's clustered job store. The program makes the calls of a scheduler's threads one after another, so that its
 * commands do not depend on timing. QuartzInstance runs a whole scheduler.
 */
class QuartzService {
    static final Map<String, Run.Program> PROGRAMS = Map.of("schedule-and-fire", QuartzService::scheduleAndFire);

    /** Is in the future, so that the trigger never misfires. */
    static final Date START = Date.from(Instant.parse("2100-01-01T00:00:00Z"));

    /** Quartz's registry of data sources is not thread-safe, so all runs share one entry. */
    static final ThreadLocal<HikariDataSource> POOL = new ThreadLocal<>();

    static {
        DBConnectionManager.getInstance().addConnectionProvider("pool", new PoolOfThread());
    }

    public static class Invoices implements Job {
        @Override
        public void execute(JobExecutionContext context) {}
    }

    static void scheduleAndFire(Run run) throws Exception {
        var store = openStore(run);
        var job = newJob(Invoices.class).withIdentity("invoices").build();
        var trigger = (OperableTrigger) newTrigger().withIdentity("hourly").forJob(job).startAt(START).withSchedule(repeatHourlyForever()).build();
        trigger.computeFirstFireTime(null);
        store.storeJobAndTrigger(job, trigger);

        var acquired = store.acquireNextTriggers(START.getTime(), 1, 0);
        run.saw(acquired.size());
        for (var fired : store.triggersFired(acquired)) {
            if (fired.getException() != null) {
                throw fired.getException();
            }
            var bundle = fired.getTriggerFiredBundle();
            run.saw(bundle.getJobDetail().getKey(), bundle.getNextFireTime().getTime() - START.getTime());
            store.triggeredJobComplete(bundle.getTrigger(), bundle.getJobDetail(), Trigger.CompletedExecutionInstruction.NOOP);
        }
    }

    static JobStoreTX openStore(Run run) throws SchedulerException, SQLException {
        POOL.set(run.openPool().unwrap(HikariDataSource.class));
        var store = new JobStoreTX();
        store.setDataSource("pool");
        store.setInstanceName(run.tenant + ":main");
        store.setInstanceId("first");
        store.setIsClustered(true);
        store.initialize(new SimpleClassLoadHelper(), new NoScheduler());
        return store;
    }

    static class PoolOfThread implements ConnectionProvider {
        @Override
        public Connection getConnection() throws SQLException {
            var pool = POOL.get();
            if (pool.getHikariPoolMXBean().getActiveConnections() == 0) {
                return pool.getConnection();
            }
            // After a failed COMMIT, Quartz checks the outcome on a second connection, but the pool has only one.
            var properties = (Properties) pool.getDataSourceProperties().clone();
            properties.put("user", pool.getUsername());
            properties.put("password", pool.getPassword());
            return DriverManager.getConnection(pool.getJdbcUrl(), properties);
        }

        @Override
        public void initialize() {}

        @Override
        public void shutdown() {}
    }

    /** Ignores the signals with which the store wakes a scheduler. */
    static class NoScheduler implements SchedulerSignaler {
        @Override
        public void notifyTriggerListenersMisfired(Trigger trigger) {}

        @Override
        public void notifySchedulerListenersFinalized(Trigger trigger) {}

        @Override
        public void notifySchedulerListenersJobDeleted(JobKey job) {}

        @Override
        public void signalSchedulingChange(long nextFireTime) {}

        /** The store would otherwise repeat the failed transaction. */
        @Override
        public void notifySchedulerListenersError(String message, SchedulerException cause) {
            throw new IllegalStateException(message, cause);
        }
    }
}
