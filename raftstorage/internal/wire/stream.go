package wire

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// A raft connection starts with a preamble: the caller's cluster ID and the target's server ID, each prefixed with a
// length byte. Raft's own messages carry neither, which is unsafe when an address is reused.
//
// The cluster ID keeps the leader of another cluster, such as a recovered one, from overwriting our log. The server ID
// protects against a server that lost its data and restarted at the same address. That server must not vote or
// acknowledge entries under its old ID.

// The maximum lengths of the IDs in a preamble, in bytes.
const (
	maxClusterID = 64
	maxServerID  = 128
)

// joinTarget returns "id@address". Raft passes only an address to Dial, which also needs the target's server ID.
func joinTarget(id raft.ServerID, address raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(id) + "@" + address
}

// splitTarget undoes joinTarget. An address without an ID is returned unchanged.
func splitTarget(target raft.ServerAddress) (raft.ServerID, raft.ServerAddress) {
	id, address, found := strings.CutLast(string(target), "@")
	if !found {
		return "", target
	}
	return raft.ServerID(id), raft.ServerAddress(address)
}

// checkedLayer accepts only connections that come from the same cluster and are addressed to this server.
type checkedLayer struct {
	raft.StreamLayer
	clusterID func() string // returns this server's cluster ID, or "" if it has none yet
	self      func() raft.ServerID
	onForeign func(error) // is called for each connection from another cluster
}

// Dial implements raft.StreamLayer. address is of the form "id@address". Dial sends the two IDs that begin a
// connection.
func (l *checkedLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	serverID, address := splitTarget(address)
	conn, err := l.StreamLayer.Dial(address, timeout)
	if err != nil {
		return nil, err
	}

	clusterID := l.clusterID()
	if len(clusterID) > maxClusterID || len(serverID) > maxServerID {
		return nil, errors.Join(errors.New("the id of the cluster or of a server is too long"), conn.Close())
	}

	preamble := append([]byte{byte(len(clusterID))}, clusterID...)
	preamble = append(preamble, byte(len(serverID)))
	preamble = append(preamble, serverID...)
	if err := writeWithin(conn, preamble, timeout); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// writeWithin writes data within a timeout, and then clears the connection's write deadline.
func writeWithin(conn net.Conn, data []byte, timeout time.Duration) error {
	if err := conn.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	if _, err := conn.Write(data); err != nil {
		return err
	}
	return conn.SetWriteDeadline(time.Time{})
}

// Accept implements net.Listener.
func (l *checkedLayer) Accept() (net.Conn, error) {
	conn, err := l.StreamLayer.Accept()
	if err != nil {
		return nil, err
	}
	return &checkedConn{Conn: conn, layer: l}, nil
}

// checkedConn is an inbound connection that checks the cluster ID and target server ID on its first Read. It is not
// safe for concurrent use.
type checkedConn struct {
	net.Conn
	layer   *checkedLayer
	checked bool
}

// Read implements net.Conn.
func (c *checkedConn) Read(b []byte) (int, error) {
	if !c.checked {
		if err := c.checkPreamble(); err != nil {
			return 0, err
		}
		c.checked = true
	}
	return c.Conn.Read(b)
}

// checkPreamble reads the cluster ID and server ID that begin a connection, and checks that they are this server's.
func (c *checkedConn) checkPreamble() error {
	theirClusterID, err := c.readID(maxClusterID)
	if err != nil {
		return err
	}
	targetServerID, err := c.readID(maxServerID)
	if err != nil {
		return err
	}

	ourClusterID := c.layer.clusterID()
	bothHaveClusters := theirClusterID != "" && ourClusterID != ""
	if bothHaveClusters && theirClusterID != ourClusterID {
		err := fmt.Errorf(
			"a server at %s is in cluster %s, and this one in cluster %s", c.RemoteAddr(), theirClusterID, ourClusterID,
		)
		c.layer.onForeign(err)
		return err
	}
	if targetServerID != string(c.layer.self()) {
		// The caller wants a server that is no longer at this address. Return io.EOF, which raft does not log.
		return io.EOF
	}
	return nil
}

// readID reads a length-prefixed ID.
func (c *checkedConn) readID(limit byte) (string, error) {
	var size [1]byte
	if _, err := io.ReadFull(c.Conn, size[:]); err != nil {
		return "", err
	}
	if size[0] > limit {
		return "", errors.New("the caller did not send its cluster ID and target server ID")
	}

	id := make([]byte, size[0])
	_, err := io.ReadFull(c.Conn, id)
	return string(id), err
}
