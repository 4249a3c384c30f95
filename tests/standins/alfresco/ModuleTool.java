import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.UUID;
import java.util.zip.ZipEntry;
import java.util.zip.ZipInputStream;
import java.util.zip.ZipOutputStream;

/**
 * Stands in for alfresco-mmt.jar: install AMP WAR [-force] [-nobackup]. Paths, records and refusals follow the source in
 * alfresco-community-repo. As there, a war gets the time of the installation, so no two runs give the same bytes.
 */
public class ModuleTool {
    private static final String MODULES = "WEB-INF/classes/alfresco/module/";
    private static final Map<String, String> PLACES = Map.of("config/", "WEB-INF/classes/", "lib/", "WEB-INF/lib/", "web/jsp/", "jsp/");

    private static Map<String, byte[]> files(String archive) throws IOException {
        Map<String, byte[]> files = new LinkedHashMap<>();
        try (ZipInputStream zip = new ZipInputStream(Files.newInputStream(Path.of(archive)))) {
            for (ZipEntry entry; (entry = zip.getNextEntry()) != null; ) {
                if (!entry.isDirectory()) {
                    files.put(entry.getName(), zip.readAllBytes());
                }
            }
        }
        return files;
    }

    private static void require(boolean holds, String otherwise) {
        if (!holds) {
            System.err.println(otherwise);
            System.exit(1);
        }
    }

    public static void main(String[] arguments) throws IOException {
        require(arguments.length >= 3 && arguments[0].equals("install"), "usage: install AMP WAR [OPTION...]");
        List<String> options = List.of(arguments).subList(3, arguments.length);
        Map<String, byte[]> amp = files(arguments[1]), war = files(arguments[2]);
        if (!options.contains("-nobackup")) {
            Files.copy(Path.of(arguments[2]), Path.of(arguments[2] + "-" + System.currentTimeMillis() + ".bak"));
        }
        require(amp.containsKey("module.properties"), "the AMP has no module.properties");
        Properties module = new Properties();
        module.load(new ByteArrayInputStream(amp.get("module.properties")));
        for (String key : module.stringPropertyNames()) {
            String other = key.replaceFirst("^module\\.depends\\.", "");
            require(other.equals(key) || war.containsKey(MODULES + other + "/module.properties"), "install " + other + " first");
        }
        StringBuilder changes = new StringBuilder();
        amp.forEach((name, content) -> PLACES.forEach((from, to) -> {
            if (name.startsWith(from)) {
                String path = to + name.substring(from.length()), backup = MODULES + "backup/" + UUID.randomUUID() + ".bin";
                byte[] replaced = war.put(path, content);
                require(replaced == null || options.contains("-force"), "the AMP would overwrite " + path);
                changes.append(replaced == null ? "add|/" + path + "\n" : "update|/" + path + "|/" + backup + "\n");
                if (replaced != null) {
                    war.put(backup, replaced);
                }
            }
        }));
        module.setProperty("module.installState", "INSTALLED");
        module.setProperty("module.installDate", Instant.now().toString());
        ByteArrayOutputStream description = new ByteArrayOutputStream();
        module.store(description, null);
        String home = MODULES + module.getProperty("module.id");
        war.put(home + "/module.properties", description.toByteArray());
        war.put(home + "/modifications.install", changes.toString().getBytes());
        try (ZipOutputStream zip = new ZipOutputStream(Files.newOutputStream(Path.of(arguments[2])))) {
            for (Map.Entry<String, byte[]> file : war.entrySet()) {
                zip.putNextEntry(new ZipEntry(file.getKey()));
                zip.write(file.getValue());
            }
        }
    }
}
