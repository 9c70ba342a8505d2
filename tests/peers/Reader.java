import com.github.shyiko.mysql.binlog.BinaryLogFileReader;
import com.github.shyiko.mysql.binlog.event.*;
import com.github.shyiko.mysql.binlog.event.deserialization.*;
import com.github.shyiko.mysql.binlog.event.deserialization.EventDeserializer.CompatibilityMode;
import java.io.*;
import java.lang.management.ManagementFactory;
import java.lang.management.ThreadMXBean;
import java.util.Map;

/**
 * Reads the binlog files whose names come on standard input. Prints for each, on one line, its row changes, the values of all
 * images, and the nanoseconds of CPU time of this thread, which excludes the JIT compiler and the garbage collector.
 */
class Reader {
    private static volatile Serializable last;
    private long rows, values;

    public static void main(String[] args) throws IOException {
        ThreadMXBean threads = ManagementFactory.getThreadMXBean();
        BufferedReader names = new BufferedReader(new InputStreamReader(System.in));
        for (String name; (name = names.readLine()) != null; ) {
            Reader reader = new Reader();
            long begin = threads.getCurrentThreadCpuTime();
            try (BinaryLogFileReader file = new BinaryLogFileReader(new File(name), deserializer())) {
                for (Event event; (event = file.readEvent()) != null; ) {
                    reader.count(event.getData());
                }
            }
            long took = threads.getCurrentThreadCpuTime() - begin;
            System.out.println(reader.rows + " " + reader.values + " " + took);
        }
    }

    /** Uses the cheapest value types, without Date or String. Compressed transactions still use the defaults. */
    private static EventDeserializer deserializer() {
        EventDeserializer deserializer = new EventDeserializer();
        deserializer.setCompatibilityMode(
            CompatibilityMode.DATE_AND_TIME_AS_LONG_MICRO, CompatibilityMode.CHAR_AND_BINARY_AS_BYTE_ARRAY);
        deserializer.setEventDataDeserializer(
            EventType.TRANSACTION_PAYLOAD, new TransactionPayloadEventDataDeserializer());
        return deserializer;
    }

    private void count(EventData data) {
        if (data instanceof WriteRowsEventData) {
            for (Serializable[] row : ((WriteRowsEventData) data).getRows()) {
                rows++;
                visit(row);
            }
        } else if (data instanceof DeleteRowsEventData) {
            for (Serializable[] row : ((DeleteRowsEventData) data).getRows()) {
                rows++;
                visit(row);
            }
        } else if (data instanceof UpdateRowsEventData) {
            for (Map.Entry<Serializable[], Serializable[]> row : ((UpdateRowsEventData) data).getRows()) {
                rows++;
                visit(row.getKey());
                visit(row.getValue());
            }
        } else if (data instanceof TransactionPayloadEventData) {
            for (Event event : ((TransactionPayloadEventData) data).getUncompressedEvents()) {
                count(event.getData());
            }
        }
    }

    private void visit(Serializable[] row) {
        for (Serializable value : row) {
            last = value;
            values++;
        }
    }
}
