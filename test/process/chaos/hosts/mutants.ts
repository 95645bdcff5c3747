import { edit, type Mutant } from '../../../harness/mutant.ts'

/** A broker with a deliberate bug that the loss of a host exposes. */
export interface HostMutant extends Mutant {
  /** Matches the harness's report of the bug. */
  readonly finding: RegExp
}

export const HOST_MUTANTS: readonly HostMutant[] = [
  {
    name: 'every broker counts as a host of its own',
    finding: /(no progress|no request completed).*/,
    edits: [edit('src/model/broker/host.js', 'return hostId ?? id;', 'return id;')],
  },
  {
    name: 'a leader acknowledges writes that only its own host has',
    // librdkafka treats the loss of its acknowledged records as a fatal sequence error.
    finding: /^(lost:|counters: miscount:|Error: librdkafka exited: 1, fatal error) .*/m,
    edits: [edit('src/raft/leader-state.js', 'return quorumPosition(', 'return durable ?? quorumPosition(')],
  },
]
