package flowcontrol

import (
	"testing"
	"testing/synctest"
)

// Nobody is inside when the valve is shut, and nobody gets in before it opens.
func TestValve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var v valve
		v.enter()
		shut := make(chan error, 1)
		go func() { shut <- v.shut(t.Context()) }()
		synctest.Wait()
		entered := make(chan bool)
		go func() { v.enter(); close(entered) }()
		synctest.Wait()
		select {
		case <-entered:
			t.Fatal("somebody got in")
		case <-shut:
			t.Fatal("it is shut with somebody inside")
		default:
		}
		v.leave()
		if err := <-shut; err != nil {
			t.Fatal(err)
		}
		v.open()
		<-entered
		v.leave()
	})
}
