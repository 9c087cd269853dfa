import java.net.InetAddress;
import java.nio.file.Files;
import java.nio.file.Path;

/** Notes what Java makes of its surroundings, and then runs its arguments. */
public class Probe {
  public static void main(String[] command) throws Exception {
    String address;
    try {
      address = InetAddress.getLocalHost().getHostAddress();
    } catch (java.net.UnknownHostException error) {
      address = "unknown";
    }
    Runtime runtime = Runtime.getRuntime();
    boolean fits = runtime.maxMemory() >> 20 < Long.parseLong(System.getenv("NOMAD_MEMORY_LIMIT"));
    Files.writeString(
        Path.of(System.getenv("NOMAD_ALLOC_DIR"), "data/view"),
        "java.heap fits its memory=" + fits + "\njava.processors=" + runtime.availableProcessors()
            + "\njava.getLocalHost=" + address + "\n");
    System.exit(new ProcessBuilder(command).inheritIO().start().waitFor());
  }
}
