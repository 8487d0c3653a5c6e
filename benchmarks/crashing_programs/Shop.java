// A shop that fails with the bug in the variable BUG; see ../crash_pairs.py.
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;

class Shop {
    static void readPrice() { Integer.parseInt(""); }
    static void readStock() { Integer.parseInt(""); }
    static void firstOrder() { new ArrayList<String>().iterator().next(); }
    static void firstItem() { new ArrayList<String>().iterator().next(); }

    static void pay(List<UUID> orders) {
        orders.forEach(order -> { throw new IllegalStateException("no order " + order); });
    }

    static void ship(List<UUID> orders) {
        orders.forEach(order -> { throw new IllegalStateException("no order " + order); });
    }

    static void load(Runnable read) {
        try {
            read.run();
        } catch (RuntimeException error) {
            throw new IllegalStateException("cannot load the store", error);
        }
    }

    public static void main(String[] arguments) {
        switch (System.getenv("BUG")) {
            case "library-a": readPrice(); break;
            case "library-b": readStock(); break;
            case "wrapped-a": load(Shop::firstOrder); break;
            case "wrapped-b": load(Shop::firstItem); break;
            case "lambda-a": pay(List.of(UUID.randomUUID())); break;
            default: ship(List.of(UUID.randomUUID()));
        }
    }
}
