/*
 * Read index: a read on any member sees every value that was returned to any proposer or
 * reader before the read began.
 *
 * This is a spin model of package paxos. It assumes what the other two models verify: a chosen
 * value stays chosen; once a leader has a higher ballot, lower ballots can get nothing more
 * chosen; and at most one member holds a lease. It covers a member's queries to the leader,
 * the event loop iterations (turns) in which the leader responds, the clock reading of each
 * turn, late and duplicated messages, and restarts of the querying member. README.md maps the
 * steps to functions.
 *
 * Members 0 and 1 take turns as the leader, and member 2 sends the queries. The log is modeled
 * as a count of chosen instances.
 *
 * Sizes and injected faults are set with -D; model_test.go lists the runs.
 */

#ifndef TERMS
#define TERMS 3        /* number of terms, each under a higher ballot */
#endif
#ifndef LOG
#define LOG 3          /* number of instances */
#endif
#ifndef ASKS
#define ASKS 2         /* number of queries */
#endif
#ifndef RESTARTS
#define RESTARTS 1     /* number of restarts of the querying member */
#endif

#define READER 2

byte term;             /* newest term for which a majority has promised */
byte chosen;           /* last chosen instance, whether or not any member knows it */
byte lease;            /* the term whose lease is valid, or 0; lease.pml shows that there is at most one */
byte leads[2];         /* the term in which a member believes that it leads; that term may have ended */
byte start[2];         /* a leader that knows this instance knows all instances from before its term */
byte own[2];           /* last chosen instance when the member's term ended; its proposals are chosen through here */
byte known[3];         /* last instance that a member knows to be chosen; the reader has also applied it */
byte answered;         /* the newest instance that any proposer or reader was told of */

/* In one turn, a leader takes the queries that have arrived, reads the clock, and
 * responds. */
bit  turning[2];
byte taken[2];         /* the set of queries taken in this turn */
bit  held[2];          /* the lease was valid when the clock was read */

/* Queries. */
byte asked;            /* the set of sent queries; each may arrive at any time, and many times */
byte life[ASKS];       /* the reader's restart count when it sent the query */
byte floor[ASKS];      /* the value of answered when the query was sent; the read must see this instance */
byte reply[ASKS * 2];  /* 1 + the index that leader p answered; 0: none */
byte waits;            /* the set of queries that still wait for a response */
byte index[ASKS];      /* 1 + the index of the answer that was taken; 0: none */
byte lives;

#define BIT(n)   (1 << (n))
#define IN(s, n) (((s) >> (n)) & 1)
#define R(q, p)  ((q) * 2 + (p))
#define LAST(p)  (leads[p] == term -> chosen : own[p]) /* newest instance that leader p can learn without stepping down */

#ifdef FAULT_READ_WITHOUT_LEASE
#define MAY(p)   (leads[p] != 0 && known[p] >= start[p])
#else
#ifdef FAULT_READ_BEFORE_READY
#define MAY(p)   (leads[p] != 0 && held[p])
#else
#define MAY(p)   (leads[p] != 0 && held[p] && known[p] >= start[p])
#endif
#endif

/* Member p as a leader. */
proctype Leader(byte p) {
end:	do
	/* The member is elected when no other member's lease is valid. It proposes a no-op after
	 * the entries that it has found. */
	:: d_step { term < TERMS && (lease == 0 || lease == leads[p]) && chosen < LOG && !turning[p] ->
		if
		:: term != 0 && leads[1 - p] == term -> own[1 - p] = chosen
		:: else
		fi;
		term++; leads[p] = term; start[p] = chosen + 1; lease = 0
	   }
	/* A majority grants the lease. The lease may end at any time. */
	:: d_step { leads[p] == term && term != 0 && lease == 0 -> lease = term }
	:: d_step { lease != 0 && leads[p] == lease -> lease = 0 }
	/* A majority has the next instance; the leader learns of it, at once or later, and
	 * tells the proposer. */
	:: d_step { leads[p] == term && term != 0 && chosen < LOG -> chosen++ }
	:: d_step { leads[p] != 0 && known[p] < LAST(p) ->
		known[p]++;
		if
		:: answered < known[p] -> answered = known[p]
		:: else
		fi
	   }
	/* The member learns that the other member has begun a newer term. */
	:: d_step { leads[p] != 0 && leads[p] < term && !turning[p] -> leads[p] = 0; start[p] = 0; own[p] = 0 }
	:: d_step { leads[p] == 0 && known[p] < chosen -> known[p]++ }
	/* A turn begins. Between its steps any time may pass. */
#ifdef FAULT_READ_OLD_CLOCK
	:: d_step { leads[p] != 0 && !turning[p] -> turning[p] = 1; held[p] = (lease == leads[p]) }
	:: d_step { turning[p] && taken[p] != asked -> taken[p] = asked }
#else
	:: d_step { leads[p] != 0 && !turning[p] && asked != 0 -> turning[p] = 1; taken[p] = asked; held[p] = (lease == leads[p]) }
#endif
	:: d_step { turning[p] ->
		if
		:: MAY(p) && IN(taken[p], 0) -> reply[R(0, p)] = 1 + known[p]
		:: else
		fi;
#if ASKS > 1
		if
		:: MAY(p) && IN(taken[p], 1) -> reply[R(1, p)] = 1 + known[p]
		:: else
		fi;
#endif
		turning[p] = 0; taken[p] = 0; held[p] = 0
	   }
	od
}

/* Query q of the reader. */
proctype Question(byte q) {
	byte k;
end:	do
	:: d_step { !IN(asked, q) && (q == 0 || IN(asked, q - 1)) ->
		asked = asked | BIT(q); waits = waits | BIT(q);
		floor[q] = answered; life[q] = lives
	   }
	/* A response is used once, and only for the query whose token it carries. */
	:: d_step { IN(waits, q) && life[q] == lives && reply[R(q, 0)] != 0 -> index[q] = reply[R(q, 0)]; waits = waits & ~BIT(q) }
	:: d_step { IN(waits, q) && life[q] == lives && reply[R(q, 1)] != 0 -> index[q] = reply[R(q, 1)]; waits = waits & ~BIT(q) }
#ifdef FAULT_READ_ANY_TOKEN
	:: d_step { q > 0 && IN(waits, q) && life[q] == lives && reply[R(0, 0)] != 0 -> index[q] = reply[R(0, 0)]; waits = waits & ~BIT(q) }
#endif
	/* The read runs once the reader has applied all instances through the index. */
#ifdef FAULT_READ_UNAPPLIED
	:: d_step { index[q] != 0 && life[q] == lives ->
#else
	:: d_step { index[q] != 0 && life[q] == lives && known[READER] >= index[q] - 1 ->
#endif
		assert(known[READER] >= floor[q]);
		if
		:: answered < known[READER] -> answered = known[READER]
		:: else
		fi;
		index[q] = 0
	   }
	od
}

/* The reader learns chosen instances, and may restart. A restart abandons its pending
 * queries. */
proctype Reader() {
end:	do
	:: d_step { known[READER] < chosen -> known[READER]++ }
	:: d_step { lives < RESTARTS && waits != 0 -> lives++; waits = 0; known[READER] = 0 }
	od
}

init {
	atomic {
		run Leader(0);
		run Leader(1);
		run Question(0);
#if ASKS > 1
		run Question(1);
#endif
		run Reader()
	}
}
