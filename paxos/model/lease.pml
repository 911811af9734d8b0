/*
 * Leases: at most one member holds a lease at any time.
 *
 * This is a spin model of package paxos. It covers leases that a majority grants and renews;
 * clocks that run at different rates; promises that are refused during a lease; restarts,
 * after which a member has forgotten its grants and waits; leadership transfer by consent; a
 * leader that raises its own ballot; and a concurrent membership change. That change is the
 * only log entry in this model; agreement.pml covers agreement on values. README.md maps the
 * steps to functions and lists what is omitted.
 *
 * Time advances in global ticks. At each tick, each clock advances by either SLOW or FAST
 * units. The rates thus differ by a factor of two, which is a clock error e of one third. A
 * grantor waits for LEASE units of its own clock. The holder relies on LEASE * (1 - e) / (1 +
 * e) = HELD units of its own clock, counted from when it sent the heartbeat that was granted.
 *
 * Sizes and injected faults are set with -D; model_test.go lists the runs.
 */

#ifndef N
#define N 3
#endif
#ifndef BALLOTS
#define BALLOTS 3      
#endif
#ifndef OWNERS
#define OWNERS 20      /* bit b selects the owner of ballot b: proposer 0 owns odd ballots, proposer 1 even ballots */
#endif
#ifndef CRASHES
#define CRASHES 1
#endif
#ifndef HANDOVERS
#define HANDOVERS 1
#endif

#ifdef SAME_RATE
#define SLOW  1        /* a smaller state space: all clocks run at one rate, and a lease ends at the next tick */
#define FAST  1
#define LEASE 1
#define HELD  1
#else
#define SLOW  1
#define FAST  2
#define LEASE 4
#ifdef FAULT_NO_ASYMMETRY
#define HELD  3
#else
#define HELD  2
#endif
#endif

#define OWNER(b)  ((OWNERS >> (b)) & 1)
/* A proposer must use its next ballot. Forbidding skipped ballots keeps the state space
 * small. */
#define SKIPS(p, b) (((b) > 1 && promised[p] < (b) - 1 && OWNER((b) - 1) == p) || ((b) > 2 && promised[p] < (b) - 2 && OWNER((b) - 2) == p))
#define BIT(n)    (1 << (n))
#define P(p, n)   ((p) * N + (n))

#ifdef MEMBERSHIP
#define OLD 7          /* members 0, 1, 2 */
#define NEW 11         /* members 0, 1, 3; a majority of NEW need not overlap a majority of OLD */
#else
#define OLD (BIT(N) - 1)
#define NEW OLD
#endif
#define VOTES(set, cfg, n)  ((((set) & (cfg)) >> (n)) & 1)
#define COUNT(set, cfg)     (VOTES(set, cfg, 0) + VOTES(set, cfg, 1) + VOTES(set, cfg, 2) + VOTES(set, cfg, 3))
#define MAJORITY(set, cfg)  (2 * COUNT(set, cfg) > COUNT(cfg, cfg))

#define FOLLOWING 0
#define PREPARING 1
#define LEADING   2
#define RAISING   3

/* On disk. */
byte promised[N];
byte member[N];        /* ballot at which the member accepted the new membership; 0 if it has not */

/* In memory. Timers count down in units of the member's own clock. */
byte barred[N];
byte leaseOf[N];       /* newest ballot that was granted a lease */
byte leaseLeft[N];
bit  knows[N];         /* the member knows that the new membership is chosen. Only proposers learn this; knowing it would only make other members refuse more often. */

/* State of the proposers, which are members 0 and 1. */
byte phase[2];
byte leads[2];
byte try[2];
byte yes[2];
byte found[2];         /* highest ballot at which a promising member accepted the new membership */
bit  final[2];         /* no membership change from phase 1 is pending, so the term has begun and the lease may be used */
bit  open[2];          /* a membership is proposed and not known to be chosen */
byte age[2 * N];       /* time on the proposer's clock since it sent the newest granted heartbeat; HELD means no valid grant */

/* Messages sent. */
bit  asked[BALLOTS + 1];                 /* prepare b was sent */
byte consent[BALLOTS + 1];               /* sent with prepare b: the ballot that the previous leader gave up */
byte helloOf[2 * N];   /* ballot of the newest heartbeat to a member; the heartbeat may arrive many times */
byte hello[2 * N];     /* time on the proposer's clock since it sent that heartbeat */
byte renounced[2];     /* handover to a proposer: the ballot that the other proposer gave up */
bit  spoke[BALLOTS + 1];                 /* the membership was proposed under b */
byte accepted[BALLOTS + 1];              /* the members that accepted the membership under b */
bit  told[BALLOTS + 1];                  /* the membership was announced as chosen under b */

byte crashes, handovers;

#define CONFIG(n)    (knows[n] -> NEW : OLD)
#ifdef FAULT_OLD_GRANTS
#define LEASECONFIG(n)  OLD
#else
#define LEASECONFIG(n)  CONFIG(n)
#endif
#define COUNTS(p, n) ((n) == (p) || age[P(p, n)] < HELD)
#if N > 3
#define GRANTS(p)    (COUNTS(p, 0) | COUNTS(p, 1) << 1 | COUNTS(p, 2) << 2 | COUNTS(p, 3) << 3)
#else
#define GRANTS(p)    (COUNTS(p, 0) | COUNTS(p, 1) << 1 | COUNTS(p, 2) << 2)
#endif
#define RUNS(p)      (phase[p] >= LEADING && MAJORITY(GRANTS(p), LEASECONFIG(p)))
#ifdef FAULT_OPEN_LEASE
#define HOLDS(p)     (RUNS(p))
#else
#define HOLDS(p)     (RUNS(p) && final[p])
#endif
#define JUDGE        assert(!(HOLDS(0) && HOLDS(1)))

inline forget(p) {
	for (k : 0 .. N - 1) { age[P(p, k)] = HELD }
}

inline stepDown(p) {
	phase[p] = FOLLOWING; leads[p] = 0; try[p] = 0; yes[p] = 0; found[p] = 0; final[p] = 0; open[p] = 0;
	forget(p)
}

inline yield(n, b) {
	if
	:: n < 2 && n != OWNER(b) ->
		if
		:: phase[n] != FOLLOWING -> stepDown(n)
		:: else
		fi
	:: else
	fi
}

inline learn(n) {
	knows[n] = 1;
	if
	:: n < 2 ->
		if
		:: phase[n] == PREPARING -> stepDown(n)
		:: else
		fi
	:: else
	fi
}

inline adopt(p, b) {
	if
	:: phase[p] == RAISING && !knows[p] && found[p] > leads[p] -> stepDown(p)
	:: else ->
		if
		:: phase[p] == PREPARING -> final[p] = 0; forget(p)
		:: else
		fi;
		phase[p] = LEADING; leads[p] = b; try[p] = 0; yes[p] = 0;
		open[p] = found[p] != 0 && !knows[p];
		spoke[b] = open[p];
		final[p] = final[p] || !open[p];
		found[p] = 0;
		JUDGE
	fi
}

#define GAVEUP(n, b)   (consent[b] != 0 && leaseOf[n] != 0 && OWNER(consent[b]) == OWNER(leaseOf[n]) && OLDENOUGH(n, b))
#ifdef FAULT_CONSENT_ANY
#define OLDENOUGH(n, b) (1)
#else
#define OLDENOUGH(n, b) (consent[b] >= leaseOf[n])
#endif
#ifdef FAULT_NO_REFUSAL
#define REFUSES(n, b)  (0)
#else
#define REFUSES(n, b)  (leaseLeft[n] > 0 && OWNER(leaseOf[n]) != OWNER(b) && !GAVEUP(n, b))
#endif

/* Member n as an acceptor of ballot b. */
proctype Acceptor(byte n; byte b) {
	byte k;
end:	do
	/* Phase 1b. The member refuses while another member's lease is valid, and while it waits
	 * after a restart (barred). */
	:: d_step { asked[b] && promised[n] < b && barred[n] == 0 && !REFUSES(n, b) && (CONFIG(OWNER(b)) & BIT(n)) &&
	            (!knows[n] || knows[OWNER(b)]) &&
	            (n >= 2 || n == OWNER(b) || !RUNS(n % 2)) ->
		yield(n, b);
		promised[n] = b;
		if
		:: try[OWNER(b)] == b ->
			yes[OWNER(b)] = yes[OWNER(b)] | BIT(n);
			if
			:: member[n] > found[OWNER(b)] -> found[OWNER(b)] = member[n]
			:: else
			fi;
			if
			:: MAJORITY(yes[OWNER(b)], CONFIG(OWNER(b))) && (yes[OWNER(b)] & BIT(OWNER(b))) -> adopt(OWNER(b), b)
			:: else
			fi
		:: else
		fi;
		k = 0
	   }
	/* On a heartbeat, the member grants the lease again. Its response reaches the leader
	 * either immediately or never. The leader counts the lease from when it sent the
	 * heartbeat. */
	:: d_step { n != OWNER(b) && helloOf[P(OWNER(b), n)] == b && promised[n] <= b ->
		yield(n, b);
		promised[n] = b;
		leaseOf[n] = b; leaseLeft[n] = LEASE;
		if
		:: phase[OWNER(b)] >= LEADING && leads[OWNER(b)] == b && hello[P(OWNER(b), n)] < age[P(OWNER(b), n)] ->
			age[P(OWNER(b), n)] = hello[P(OWNER(b), n)];
			JUDGE
		:: else
		fi;
		k = 0
	   }
#ifdef MEMBERSHIP
	/* Phase 2b of the membership. */
	:: d_step { spoke[b] && promised[n] <= b && member[n] != b ->
		yield(n, b);
		promised[n] = b; member[n] = b;
		accepted[b] = accepted[b] | BIT(n);
		k = 0
	   }
	/* The member learns that the membership is chosen, but only if it accepted the membership
	 * under this same ballot. */
	:: d_step { n < 2 && told[b] && promised[n] <= b && member[n] == b && !knows[n] && n != OWNER(b) ->
		learn(n);
		k = 0
	   }
#endif
	od
}

#ifdef MEMBERSHIP
/* Proposer n hears from proposer m that the membership is chosen. */
proctype Learner(byte n; byte m) {
	byte k;
end:	do
	:: d_step { knows[m] && !knows[n] && (phase[n] < LEADING || member[m] > leads[n]) ->
		if
		:: phase[n] >= LEADING -> stepDown(n)
		:: else
		fi;
		member[n] = member[m];
		learn(n);
		k = 0
	   }
	od
}
#endif

/* Member n crashes and loses its in-memory state. */
proctype Crash(byte n) {
	byte k;
end:	do
	:: atomic { crashes < CRASHES && promised[n] != 0 ->
		d_step {
			crashes++;
			if
			:: n < 2 -> stepDown(n); renounced[n] = 0
			:: else
			fi;
			leaseOf[n] = 0; leaseLeft[n] = 0;
#ifndef FAULT_NO_RESTART_WAIT
			barred[n] = LEASE;
#endif
			k = 0
		};
		if
		:: true
		:: knows[n] -> knows[n] = 0
		fi
	   }
	od
}

/* Proposer p with its ballot b. */
proctype Proposer(byte p; byte b) {
	byte k;
end:	do
	/* Phase 1a, either as an ordinary candidate or as the successor in a leadership transfer. */
	:: d_step { promised[p] < b && !SKIPS(p, b) && try[p] < b && phase[p] < LEADING &&
	            (CONFIG(p) & BIT(p)) && leaseLeft[p] == 0 && barred[p] == 0 ->
		stepDown(p);
		phase[p] = PREPARING; try[p] = b; asked[b] = 1;
		k = 0
	   }
	:: d_step { promised[p] < b && !SKIPS(p, b) && try[p] < b && phase[p] < LEADING &&
	            (CONFIG(p) & BIT(p)) && renounced[p] != 0 && renounced[p] >= leaseOf[p] ->
		stepDown(p);
		if
		:: leaseOf[p] != 0 && OWNER(leaseOf[p]) != p -> leaseLeft[p] = 0
		:: else
		fi;
		phase[p] = PREPARING; try[p] = b; asked[b] = 1; consent[b] = renounced[p];
		k = 0
	   }
	/* A leader raises its ballot, and keeps its leadership and its lease. */
	:: d_step { promised[p] < b && !SKIPS(p, b) && try[p] < b && phase[p] >= LEADING ->
		phase[p] = RAISING; try[p] = b; yes[p] = 0; found[p] = 0; asked[b] = 1
	   }
#ifdef MEMBERSHIP
	:: d_step { p == 0 && phase[p] == LEADING && leads[p] == b && final[p] && !open[p] && !knows[p] ->
		open[p] = 1; spoke[b] = 1
	   }
	:: d_step { phase[p] == LEADING && leads[p] == b && open[p] && MAJORITY(accepted[b], OLD) ->
		open[p] = 0; knows[p] = 1; told[b] = 1; member[p] = b;
		if
		:: NEW & BIT(p) -> phase[p] = RAISING
		:: else -> stepDown(p)
		fi;
		JUDGE;
		k = 0
	   }
#endif
	/* The leader transfers leadership to the other proposer. */
	:: d_step { phase[p] >= LEADING && leads[p] == b && handovers < HANDOVERS ->
		handovers++;
		stepDown(p);
		leaseOf[p] = b; leaseLeft[p] = LEASE;
		renounced[1 - p] = b;
		k = 0
	   }
	/* Leadership ends. */
	:: d_step { phase[p] >= LEADING && leads[p] == b -> stepDown(p); k = 0 }
	od
}

/* The heartbeats of proposer p to member n. */
proctype Pulse(byte p; byte n) {
end:	do
	:: d_step { phase[p] == LEADING && (helloOf[P(p, n)] != leads[p] || hello[P(p, n)] != 0) ->
		helloOf[P(p, n)] = leads[p]; hello[P(p, n)] = 0
	   }
	od
}

inline count(t, by) {
	t = (t > by -> t - by : 0)
}

inline grow(t, by) {
	t = (t + by < HELD -> t + by : HELD)
}

inline pass(n, by) {
	count(barred[n], by);
	count(leaseLeft[n], by);
	if
	:: n < 2 ->
		for (k : 0 .. N - 1) {
			grow(age[P(n, k)], by);
			grow(hello[P(n, k)], by);
			if
			:: hello[P(n, k)] == HELD -> helloOf[P(n, k)] = 0 /* too old to extend the lease, so treat it as lost */
			:: else
			fi
		}
	:: else
	fi;
	k = 0
}

proctype Clock() {
	byte k, n, by;
end:	do
	:: atomic {
		n = 0;
		do
		:: n < N ->
#ifdef SAME_RATE
			by = SLOW;
#else
			if
			:: by = SLOW
			:: by = FAST
			fi;
#endif
			d_step { pass(n, by); n++ }
		:: else -> break
		od;
		n = 0; by = 0
	   }
	od
}

init {
	byte n, b;
	byte k;
	atomic {
		for (n : 0 .. N - 1) {
			run Crash(n);
			for (b : 1 .. BALLOTS) { run Acceptor(n, b) }
#ifdef MEMBERSHIP
			if
			:: n < 2 -> run Learner(n, 1 - n)
			:: else
			fi
#endif
		}
		for (b : 0 .. 1) {
			for (k : 0 .. N - 1) {
				age[P(b, k)] = HELD; hello[P(b, k)] = HELD;
				if
				:: k != b -> run Pulse(b, k)
				:: else
				fi
			}
		}
		for (b : 1 .. BALLOTS) { run Proposer(OWNER(b), b) }
		run Clock();
		n = 0; b = 0; k = 0
	}
}
