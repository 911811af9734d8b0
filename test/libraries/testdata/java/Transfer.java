/** One run of a program. */
class Transfer {
    /** The application's own exception. */
    static class Declined extends RuntimeException {}

    final String user = System.getenv("DB_USER");
    final String password = System.getenv("DB_PASSWORD");
    final String style;
    final String url;
    final int debit;
    final int fee;
    final int credit;
    boolean charged;

    Transfer(String style, int port, int account) {
        this.style = style;
        url = "jdbc:mysql://127.0.0.1:" + port + "/bank";
        debit = account;
        fee = account + 1;
        credit = account + 2;
    }

    /** Runs the nested block, and catches what the style catches. */
    void handle(Runnable block) {
        try {
            block.run();
            charged = true;
        } catch (RuntimeException error) {
            if (!style.equals("catch-any") && !(error instanceof Declined)) {
                throw error;
            }
        }
    }

    /** Is the last action in the nested block. */
    void finishBlock() {
        if (style.equals("catch-own")) {
            throw new Declined();
        }
    }
}
