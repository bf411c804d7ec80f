import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.hdfs.HdfsConfiguration;
import org.apache.hadoop.hdfs.server.namenode.NameNode;
import org.apache.hadoop.hdfs.server.namenode.ha.BootstrapStandby;
import org.apache.hadoop.hdfs.server.namenode.ha.ConfiguredFailoverProxyProvider;
import org.apache.hadoop.hdfs.tools.DFSZKFailoverController;
import org.apache.zookeeper.server.auth.DigestAuthenticationProvider;

/** One process of HDFS with automatic failover. Arguments: connect string, "first", "second" or "client", three ports for each NameNode. */
public class Hdfs {
    static final String[] NAME_NODES = {"first", "second"};
    static final String LOGIN = "hdfs:secret";

    static Configuration settings(String[] arguments) throws Exception {
        var settings = new HdfsConfiguration();
        settings.set("fs.defaultFS", "hdfs://test");
        settings.set("dfs.nameservices", "test");
        settings.setStrings("dfs.ha.namenodes.test", NAME_NODES);
        settings.set("dfs.client.failover.proxy.provider.test", ConfiguredFailoverProxyProvider.class.getName());
        settings.set("dfs.namenode.shared.edits.dir", Path.of("edits").toUri().toString());

        int nextPort = 2;
        for (var name : NAME_NODES) {
            settings.set("dfs.namenode.rpc-address.test." + name, "127.0.0.1:" + arguments[nextPort++]);
            settings.set("dfs.namenode.http-address.test." + name, "127.0.0.1:" + arguments[nextPort++]);
            settings.set("dfs.ha.zkfc.port.test." + name, arguments[nextPort++]);
        }

        settings.setBoolean("dfs.ha.automatic-failover.enabled", true);
        settings.set("dfs.ha.fencing.methods", "shell(echo $target_namenodeid >> fenced)");
        settings.set("ha.zookeeper.quorum", arguments[0]);
        settings.set("ha.zookeeper.auth", "digest:" + LOGIN);
        settings.set("ha.zookeeper.acl", "digest:" + DigestAuthenticationProvider.generateDigest(LOGIN) + ":rwcda");
        return settings;
    }

    static void runNameNode(Configuration settings, String name) throws Exception {
        settings.set("dfs.ha.namenode.id", name);
        settings.set("dfs.namenode.name.dir", Path.of(name).toUri().toString());
        if (name.equals("first")) {
            NameNode.format(new Configuration(settings));
            DFSZKFailoverController.create(settings).run(new String[] {"-formatZK"});
        } else {
            BootstrapStandby.run(new String[] {"-force"}, new Configuration(settings));
        }

        // A NameNode looks for its web pages on the class path, and Maven's jar lacks them.
        Files.createDirectories(Path.of("classes/webapps/hdfs"));
        var nameNode = new NameNode(new Configuration(settings));
        var controller = DFSZKFailoverController.create(settings);
        var wasActive = new boolean[1];
        Report.repeat("state of " + name, 100, number -> {
            if (wasActive[0] && !nameNode.isActiveState()) {
                Report.noticed("failovers");
            }
            wasActive[0] = nameNode.isActiveState();
        });
        new Thread(() -> {
            try {
                controller.run(new String[0]);
            } catch (Exception error) {
                error.printStackTrace();
            }
            Runtime.getRuntime().halt(1);
        }).start();
    }

    /** A call also fails if HDFS has lost the directory of the call before. */
    static void runClient(Configuration settings) throws Exception {
        var files = FileSystem.get(settings);
        Report.repeat("new directories", 100, number -> {
            files.mkdirs(new org.apache.hadoop.fs.Path("/" + number));
            if (number > 0) {
                files.getFileStatus(new org.apache.hadoop.fs.Path("/" + (number - 1)));
            }
        });
    }

    public static void main(String[] arguments) throws Exception {
        Report.begin();
        if (arguments[1].equals("client")) {
            runClient(settings(arguments));
        } else {
            runNameNode(settings(arguments), arguments[1]);
        }
        Report.stay();
    }
}
