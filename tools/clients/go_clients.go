// go-redis as Debian packages it, with the settings of docs/clients.md. See run.py.
package main

import (
	"fmt"
	"os"
	"strings"
	"time"

	"gopkg.in/redis.v5"
)

func addresses(protocol string) (all []string) {
	for _, port := range strings.Split(os.Getenv(protocol+"_PORTS"), ",") {
		all = append(all, "127.0.0.1:"+port)
	}
	return all
}

func connect(name string) redis.Cmdable {
	if strings.HasSuffix(name, "cluster") {
		return redis.NewClusterClient(&redis.ClusterOptions{
			Addrs: addresses("CLUSTER"), Password: os.Getenv("PASSWORD"),
			DialTimeout: time.Second, ReadTimeout: 2 * time.Second,
		})
	}
	return redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: "mymaster", SentinelAddrs: addresses("SENTINEL"), Password: os.Getenv("PASSWORD"),
		DialTimeout: time.Second, ReadTimeout: 2 * time.Second,
	})
}

func main() {
	name := os.Args[1]
	client := connect(name)
	for range time.Tick(100 * time.Millisecond) {
		if err := client.Incr(name).Err(); err != nil {
			fmt.Println("error", err)
			// Version 5 does not reload its slots after this error.
			if strings.HasPrefix(err.Error(), "CLUSTERDOWN") {
				client.(*redis.ClusterClient).Close()
				client = connect(name)
			}
		} else {
			fmt.Println("ok")
		}
	}
}
