import type { RaftEntry, RaftMessage } from '../../../../src/raft/messages.ts'
import type { LogPosition } from '../../../../src/raft/model/log-position.ts'
import type { Mark } from '../../../../src/raft/model/term-marks.ts'
import { BLANK_MARK } from '../../../../src/raft/model/term-marks.ts'
import { isQuorum } from '../../../../src/raft/quorum.ts'
import type { RaftGroup } from '../../../../src/raft/raft-group.ts'
import { heartbeatsFor } from '../../../simulation/raft/heartbeat.ts'
import { ModelLog } from '../../../simulation/raft/model-log.ts'
import { ModelReplica, type Observer } from '../../../simulation/raft/model-replica.ts'

/**
 * Runs a script against one Raft group, and records its messages and state changes. Script syntax:
 *
 *   # a comment                   voters a b c              replica d            (idle until `learners`)
 *   a leads                       (elect a, then settle)
 *   a: campaign                   a: tick                   a: produce           a: send b
 *   a: heartbeat b                a: learners d             a: change b c d      a: transfer b
 *   a: cancel                     a: reachable b c          a: unreachable b
 *   sync a                        (make all writes of a durable)
 *   deliver a b                   (all messages from a to b)                     drop a b
 *   overtake a b                  (the last message from a to b will arrive before the others)
 *   settle                        (run until idle; prints only role changes and commits)
 *   crash a                       crash a 0.5               (its disk has lost half of the batches)
 *   start a
 *   retain a 3                    (advance the log start to offset 3)
 *   lost a b                      (a considers b permanently lost)
 *   log a
 *
 * Indented lines are output. A position is printed as term.minor@offset.
 */
export function play(script: string): string {
  const scenario = new Scenario()
  const lines: string[] = []
  for (const line of script.split('\n')) {
    if (line.startsWith('  ')) continue
    lines.push(line)
    if (line === '' || line.startsWith('#')) continue
    scenario.run(line)
    lines.push(...scenario.takeOutput())
  }
  return lines.join('\n')
}

class Scenario implements Observer {
  readonly #replicas = new Map<string, ModelReplica>()
  #voters: readonly string[] = []
  #messages: RaftMessage[] = []
  #output: string[] = []
  #isSettling = false
  #nextValue = 1
  readonly #permanentlyLost = new Set<string>()
  readonly #commits = new Map<string, string>()

  run(line: string): void {
    const [subject, rest] = line.includes(': ') ? line.split(': ') : [null, line]
    const [verb, ...words] = rest!.split(' ') as [string, ...string[]]
    if (words[0] === 'leads') this.#elect(this.#replica(verb))
    else if (subject !== null) this.#runReplicaCommand(this.#replica(subject), verb, words)
    else this.#runGlobalCommand(verb, words)
  }

  takeOutput(): string[] {
    const output = this.#output
    this.#output = []
    return output.map((line) => `  ${line}`)
  }

  decided(replica: ModelReplica, group: RaftGroup, previousRole: string): void {
    if (group.role !== previousRole) this.#output.push(`${replica.id} is ${group.role} in term ${group.term}`)
    const commit = positionText(group.commit)
    if (this.#commits.get(replica.id) !== commit)
      this.#output.push(`${replica.id} knows ${commit} to be committed`)
    this.#commits.set(replica.id, commit)
  }

  sent(messages: readonly RaftMessage[]): void {
    this.#messages.push(...messages)
    if (!this.#isSettling) this.#output.push(...messages.map(messageText))
  }

  #runReplicaCommand(replica: ModelReplica, verb: string, words: readonly string[]): void {
    const { log } = replica
    const to = words[0]!
    if (verb === 'produce') {
      const baseOffset = log.endOffset
      const { term } = log.marks.last()
      log.append({ value: this.#nextValue++, term, baseOffset, endOffset: baseOffset + 1 })
    }
    replica.call((group) => {
      const calls: Readonly<Record<string, () => unknown>> = {
        campaign: () => group.campaign(),
        tick: () => group.tickPreCandidate(),
        produce: () => group.onLogProgress(),
        send: () => this.#send(replica, group, to),
        heartbeat: () => this.sent(heartbeatsFor(group, to)),
        learners: () => group.setLearners(words),
        change: () => group.changeVoters(words),
        transfer: () => group.transferLeadership(to),
        cancel: () => group.cancelTransfer(),
        reachable: () => {
          const isReachable = (voter: string): boolean => voter === group.self || words.includes(voter)
          if (!isQuorum(group.voters, isReachable)) group.stepDown()
        },
        unreachable: () => group.reportUnreachable(to),
      }
      const result = calls[verb]!()
      if (typeof result === 'string') this.#output.push(`rejected: ${result}`)
    })
  }

  #runGlobalCommand(verb: string, words: readonly string[]): void {
    const [name = '', other = ''] = words
    switch (verb) {
      case 'voters':
        this.#voters = words
        for (const id of words) this.#add(id)
        return
      case 'replica':
        this.#add(name)
        return
      case 'lost':
        this.#permanentlyLost.add(`${name} ${other}`)
        return
      case 'sync':
        this.#replica(name).sync()
        return
      case 'deliver':
        this.#deliver(this.#takeMessages(name, other))
        return
      case 'drop':
        this.#takeMessages(name, other)
        return
      case 'overtake': {
        const messages = this.#takeMessages(name, other)
        this.#messages.push(...messages.slice(-1), ...messages.slice(0, -1))
        return
      }
      case 'settle':
        this.#settle()
        return
      case 'crash':
        this.#replica(name).crash(false, Number(other))
        return
      case 'start':
        this.#replica(name).log.recover()
        this.#replica(name).start()
        this.#commits.set(name, positionText(this.#replica(name).group!.commit))
        return
      case 'retain':
        this.#replica(name).log.startAt(Number(other))
        return
      case 'log':
        this.#output.push(logText(this.#replica(name).log))
        return
      default:
        throw new Error(`no such command: ${verb}`)
    }
  }

  #elect(replica: ModelReplica): void {
    replica.call((group) => group.campaign())
    this.#settle()
    replica.call((group) => group.tickPreCandidate())
    this.#settle()
    this.#output = [`${replica.id} is ${replica.group?.role} in term ${replica.group?.term}`]
  }

  #add(id: string): void {
    const genesis: Mark = { term: 0, minor: 0, startOffset: 0, voters: this.#voters, oldVoters: null }
    const marks = [this.#voters.includes(id) ? genesis : BLANK_MARK]
    const replica = new ModelReplica(id, new ModelLog(id, { marks }, () => 0), {
      decided: (...all) => this.decided(...all),
      sent: (messages) => this.sent(messages),
      isPermanentlyLost: (voter) => this.#permanentlyLost.has(`${id} ${voter}`),
    })
    this.#replicas.set(id, replica)
    this.#commits.set(id, positionText(replica.group!.commit))
  }

  #replica(name: string): ModelReplica {
    const replica = this.#replicas.get(name)
    if (replica === undefined) throw new Error(`no replica ${name}`)
    return replica
  }

  #send({ log }: ModelReplica, group: RaftGroup, to: string): boolean {
    const from = group.nextFor(to)
    if (from !== null) group.sendEntries(to, from, log.entriesAfter(from, 4))
    return from !== null
  }

  #takeMessages(from: string, to: string): RaftMessage[] {
    const matching = this.#messages.filter((message) => message.from === from && message.to === to)
    this.#messages = this.#messages.filter((message) => !matching.includes(message))
    return matching
  }

  #deliver(messages: readonly RaftMessage[]): void {
    for (const message of messages) this.#replica(message.to).call((group) => group.step(message, false))
  }

  #settle(): void {
    this.#isSettling = true
    for (let round = 0; round < 100; round++) {
      for (const replica of this.#replicas.values()) {
        replica.sync()
        for (const follower of replica.group?.followers ?? [])
          replica.call((group) => {
            this.#send(replica, group, follower)
          })
      }
      const messages = this.#messages
      this.#messages = []
      this.#deliver(messages)
      if (messages.length === 0) break
    }
    for (const replica of this.#replicas.values())
      replica.call((group) => {
        for (const follower of group.followers) this.sent(heartbeatsFor(group, follower))
      })
    const heartbeats = this.#messages
    this.#messages = []
    this.#deliver(heartbeats)
    this.#isSettling = false
  }
}

function positionText({ term, minor, offset }: LogPosition): string {
  return `${term}.${minor}@${offset}`
}

function markText({ term, minor, startOffset, voters, oldVoters }: Mark): string {
  const old = oldVoters === null ? '' : ` from ${oldVoters.join('')}`
  return `${term}.${minor}@${startOffset}(${voters.join('')}${old})`
}

function entryText(entry: RaftEntry): string {
  return entry.type === 'mark' ? markText(entry.mark) : `${entry.from}-${entry.to - 1}`
}

function logText({ marks, batches, startOffset }: ModelLog): string {
  const values = batches.map(({ baseOffset, value }) => `${baseOffset}=${value}`)
  return `from ${startOffset}: ${marks.list().map(markText).join(' ')} ${values.join(' ')}`.trimEnd()
}

function messageText(message: RaftMessage): string {
  return `${message.from} -> ${message.to} term ${message.term}: ${contentText(message)}`
}

function contentText(message: RaftMessage): string {
  switch (message.type) {
    case 'vote-request':
      return `${message.isPreVote ? 'pre-vote' : 'vote'} for ${positionText(message.position)}?${message.hasAllCommitted ? ' (has all committed)' : ''}`
    case 'vote-reply':
      return `${message.isPreVote ? 'pre-vote' : 'vote'} ${message.isGranted ? 'granted' : 'rejected'} at ${positionText(message.position)}`
    case 'append': {
      const entries = message.entries.length === 0 ? 'nothing' : message.entries.map(entryText).join(' ')
      return `${entries} after ${positionText(message.previous)}, committed ${positionText(message.commit)}`
    }
    case 'heartbeat':
      return `committed ${positionText(message.commit)}`
    case 'append-ack':
    case 'data-loss':
      return `${message.type} ${positionText(message.position)}`
    case 'append-reject':
      return `append-reject, ${message.hint === null ? 'nothing here' : `perhaps at ${positionText(message.hint)}`}`
    case 'reset':
      return `reset to ${message.startOffset} under ${markText(message.mark)}`
    case 'timeout-now':
    case 'stale-term':
      return message.type
  }
}
