// Exits with 0 if the C library resolves the name in its argument.
#include <netdb.h>

int main(int count, char **arguments) {
  struct addrinfo *found;
  return count != 2 || getaddrinfo(arguments[1], 0, 0, &found) != 0;
}
