import java.io.IOException;
import java.io.OutputStream;
import java.util.Arrays;

/**
 * Launch CLASS ARGUMENT... runs a main class, as Kafka's scripts do. It halts when standard input
 * ends, so that no program outlives a test that was killed.
 */
public class Launch {
  public static void main(String[] args) throws Exception {
    Thread watcher = new Thread(() -> {
      try {
        System.in.transferTo(OutputStream.nullOutputStream());
      } catch (IOException e) {
        e.printStackTrace();
      }
      Runtime.getRuntime().halt(1);
    });
    watcher.setDaemon(true);
    watcher.start();
    Object rest = Arrays.copyOfRange(args, 1, args.length);
    Class.forName(args[0]).getMethod("main", String[].class).invoke(null, rest);
  }
}
