import java.lang.reflect.Field;
import java.nio.file.Path;
import java.util.Map;
import org.apache.flink.api.common.restartstrategy.RestartStrategies;
import org.apache.flink.cdc.cli.parser.YamlPipelineDefinitionParser;
import org.apache.flink.cdc.common.configuration.Configuration;
import org.apache.flink.cdc.composer.flink.FlinkPipelineComposer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Runs a pipeline file of Flink CDC in a cluster of one JVM, with the checkpoint interval of its quickstart. */
public class Pipeline {
    public static void main(String[] args) throws Exception {
        FlinkPipelineComposer composer = FlinkPipelineComposer.ofMiniCluster();
        // The mini cluster of this version reads no configuration file.
        Field field = FlinkPipelineComposer.class.getDeclaredField("env");
        field.setAccessible(true);
        StreamExecutionEnvironment env = (StreamExecutionEnvironment) field.get(composer);
        env.enableCheckpointing(3000);
        env.getConfig().enableObjectReuse();
        // The connectors are on the class path, and must not be loaded once more as jars of the job.
        env.configure(org.apache.flink.configuration.Configuration.fromMap(Map.of("classloader.resolve-order", "parent-first")));
        // The process is suspended while the backlog is written.
        env.configure(org.apache.flink.configuration.Configuration.fromMap(Map.of("heartbeat.timeout", "3600000")));
        env.getCheckpointConfig().setCheckpointTimeout(3600000);
        // A request that the simulator refuses must end the run.
        env.setRestartStrategy(RestartStrategies.noRestart());
        try {
            composer.compose(new YamlPipelineDefinitionParser().parse(Path.of(args[0]), new Configuration())).execute();
        } catch (Exception e) {
            // Threads of a failed job would keep the JVM alive.
            e.printStackTrace();
            System.exit(1);
        }
    }
}
