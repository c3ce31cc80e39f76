// Package socket has the socket code that the programs in helper containers share.
package socket
