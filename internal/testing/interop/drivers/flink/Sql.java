import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.TableEnvironment;

/** Sql SCRIPT runs statements as Flink's SQL client does, on a cluster within this process. */
public class Sql {
  public static void main(String[] args) throws Exception {
    TableEnvironment tables = TableEnvironment.create(EnvironmentSettings.inStreamingMode());
    for (String statement : args[0].strip().split(";")) {
      Matcher set = Pattern.compile("SET '(.*)' = '(.*)'").matcher(statement.strip());
      if (set.matches()) {
        tables.getConfig().set(set.group(1), set.group(2));
      } else {
        tables.executeSql(statement).await();
      }
    }
  }
}
