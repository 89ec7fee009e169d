// Added to sarama's tests in place of Docker. crates/xtask/src/judges/restarts.rs is the other end.

package sarama

import (
	"fmt"
	"net"
	"os"
)

func changeNode(verb string, id int32) error {
	connection, err := net.Dial("tcp", os.Getenv("RESTARTS"))
	if err != nil {
		return err
	}
	defer connection.Close()
	if _, err := fmt.Fprintln(connection, verb, id); err != nil {
		return err
	}
	_, err = fmt.Fscanf(connection, "ok\n")
	return err
}
