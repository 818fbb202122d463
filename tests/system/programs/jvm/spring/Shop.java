package shop;

import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.cloud.context.config.annotation.RefreshScope;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** Serves two of its properties. Spring creates the controller again when they change. */
@SpringBootApplication
public class Shop {
    @RefreshScope
    @RestController
    public static class Settings {
        @Value("${greeting} ${db.pool}")
        private String text;

        @GetMapping("/")
        public String get() {
            return text;
        }
    }

    public static void main(String[] arguments) {
        SpringApplication.run(Shop.class, arguments);
    }
}
