package main

import (
	"fmt"
	"net"
	"time"
)

// echoMode is the argument with which the command runs runEcho.
const echoMode = "-echo"

// runEcho returns every UDP packet to its sender. No DNS server can do less work.
func runEcho() error {
	conn, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return err
	}
	fmt.Println("ready:", conn.LocalAddr())

	buffer := make([]byte, 512)
	for {
		n, sender, err := conn.ReadFromUDPAddrPort(buffer)
		if err != nil {
			return err
		}
		if _, err := conn.WriteToUDPAddrPort(buffer[:n], sender); err != nil {
			return err
		}
	}
}

// compareDNSRate compares the gateway's DNS server with runEcho, by the responses per second of their CPU time.
func (b *bench) compareDNSRate(gateway *process, address string, duration time.Duration) error {
	echo, err := startSelf(subjectCore, echoMode)
	if err != nil {
		return err
	}
	defer echo.stop()

	var own, baseline []float64
	for range b.rounds {
		rate, err := measureDNSRate(gateway, address, duration)
		if err != nil {
			return err
		}
		own = append(own, rate)

		rate, err = measureDNSRate(echo, echo.readyText, duration)
		if err != nil {
			return err
		}
		baseline = append(baseline, rate)
	}

	details := fmt.Sprintf("%d records per response; %.0f versus %.0f responses per second", smallAppTasks, median(own), median(baseline))
	b.record("gateway-dns-rate", details, ratios(own, baseline)...)
	return nil
}

// measureDNSRate returns the number of responses that a server sends per second of its CPU time.
func measureDNSRate(server *process, address string, duration time.Duration) (float64, error) {
	before := server.cpu()
	responses, err := floodDNS(address, "app1", duration)
	if err != nil {
		return 0, err
	}
	return float64(responses) / (server.cpu() - before).Seconds(), nil
}
