import type { LogPosition } from '../../../src/base/log-position.ts'
import type { Mark } from '../../../src/base/marks.ts'
import { BLANK_MARK } from '../../../src/base/marks.ts'
import type { RaftGroup } from '../../../src/raft/group.ts'
import type { Entry, Message } from '../../../src/raft/messages.ts'
import { isQuorum } from '../../../src/raft/quorum.ts'
import { heartbeatsFor } from '../../raft/heartbeat.ts'
import { ToyLog } from '../../raft/toy-log.ts'
import { type Observer, ToyReplica } from '../../raft/toy-replica.ts'

/**
 * Plays a script to the replicas of one Raft group and writes down what they say and become. A line of a script:
 *
 *   # a remark                    voters a b c              replica d            (of no use until it is fed)
 *   a leads                       (it is elected, and all is settled)
 *   a: stand                      a: beat                   a: produce           a: send b
 *   a: heartbeat b                a: feed d                 a: change b c d      a: transfer b
 *   a: cancel                     a: heard b c              a: unanswered b
 *   sync a                        (its disk has everything)
 *   deliver a b                   (what a has sent to b by now)                  drop a b
 *   overtake a b                  (the last message from a to b will arrive before the others)
 *   settle                        (disks, network and leaders go on until nothing happens; only roles and commits are told)
 *   crash a                       crash a 0.5               (its disk has lost half of the batches)             start a
 *   retain a 3                    (its log begins at offset 3 by now)
 *   gone a b                    (a takes b to be gone for good)
 *   log a
 *
 * Lines that are indented are what was said. A position reads as term.minor@offset.
 */
export function play(script: string): string {
  const scenario = new Scenario()
  const lines: string[] = []
  for (const line of script.split('\n')) {
    if (line.startsWith('  ')) continue
    lines.push(line)
    if (line === '' || line.startsWith('#')) continue
    scenario.run(line)
    lines.push(...scenario.takeSaid())
  }
  return lines.join('\n')
}

class Scenario implements Observer {
  readonly #replicas = new Map<string, ToyReplica>()
  #voters: readonly string[] = []
  #messages: Message[] = []
  #said: string[] = []
  #isSettling = false
  #nextValue = 1
  readonly #gone = new Set<string>()
  readonly #commits = new Map<string, string>()

  run(line: string): void {
    const [subject, rest] = line.includes(': ') ? line.split(': ') : [null, line]
    const [verb, ...words] = rest!.split(' ') as [string, ...string[]]
    if (words[0] === 'leads') this.#elect(this.#replica(verb))
    else if (subject !== null) this.#ask(this.#replica(subject), verb, words)
    else this.#happen(verb, words)
  }

  takeSaid(): string[] {
    const said = this.#said
    this.#said = []
    return said.map((line) => `  ${line}`)
  }

  decided(replica: ToyReplica, group: RaftGroup, before: string): void {
    if (group.role !== before) this.#said.push(`${replica.id} is ${group.role} in term ${group.term}`)
    const commit = positionText(group.commit)
    if (this.#commits.get(replica.id) !== commit)
      this.#said.push(`${replica.id} knows ${commit} to be committed`)
    this.#commits.set(replica.id, commit)
  }

  sent(messages: readonly Message[]): void {
    this.#messages.push(...messages)
    if (!this.#isSettling) this.#said.push(...messages.map(messageText))
  }

  #ask(replica: ToyReplica, verb: string, words: readonly string[]): void {
    const { log } = replica
    const to = words[0]!
    if (verb === 'produce') {
      const baseOffset = log.endOffset
      const { term } = log.marks.last()
      log.append({ value: this.#nextValue++, term, baseOffset, endOffset: baseOffset + 1 })
    }
    replica.call((group) => {
      const calls: Readonly<Record<string, () => unknown>> = {
        stand: () => group.stand(),
        beat: () => group.beat(),
        produce: () => group.progressed(),
        send: () => this.#send(replica, group, to),
        heartbeat: () => this.sent(heartbeatsFor(group, to)),
        feed: () => group.feed(words),
        change: () => group.changeVoters(words),
        transfer: () => group.transferTo(to),
        cancel: () => group.cancelTransfer(),
        heard: () => {
          const isHeard = (voter: string): boolean => voter === group.self || words.includes(voter)
          if (!isQuorum(group.voters, isHeard)) group.stepDown()
        },
        unanswered: () => group.unanswered(to),
      }
      const answer = calls[verb]!()
      if (typeof answer === 'string') this.#said.push(`refused: ${answer}`)
    })
  }

  #happen(verb: string, words: readonly string[]): void {
    const [name = '', other = ''] = words
    switch (verb) {
      case 'voters':
        this.#voters = words
        for (const id of words) this.#add(id)
        return
      case 'replica':
        this.#add(name)
        return
      case 'gone':
        this.#gone.add(`${name} ${other}`)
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
        this.#said.push(logText(this.#replica(name).log))
        return
      default:
        throw new Error(`no such command: ${verb}`)
    }
  }

  #elect(replica: ToyReplica): void {
    replica.call((group) => group.stand())
    this.#settle()
    replica.call((group) => group.beat())
    this.#settle()
    this.#said = [`${replica.id} is ${replica.group?.role} in term ${replica.group?.term}`]
  }

  #add(id: string): void {
    const genesis: Mark = { term: 0, minor: 0, startOffset: 0, voters: this.#voters, oldVoters: null }
    const marks = [this.#voters.includes(id) ? genesis : BLANK_MARK]
    const replica = new ToyReplica(id, new ToyLog(id, { marks }, () => 0), {
      decided: (...all) => this.decided(...all),
      sent: (messages) => this.sent(messages),
      isGone: (voter) => this.#gone.has(`${id} ${voter}`),
    })
    this.#replicas.set(id, replica)
    this.#commits.set(id, positionText(replica.group!.commit))
  }

  #replica(name: string): ToyReplica {
    const replica = this.#replicas.get(name)
    if (replica === undefined) throw new Error(`no replica ${name}`)
    return replica
  }

  #send({ log }: ToyReplica, group: RaftGroup, to: string): boolean {
    const from = group.nextFor(to)
    if (from !== null) group.sendEntries(to, from, log.entriesBehind(from, 4))
    return from !== null
  }

  #takeMessages(from: string, to: string): Message[] {
    const taken = this.#messages.filter((message) => message.from === from && message.to === to)
    this.#messages = this.#messages.filter((message) => !taken.includes(message))
    return taken
  }

  #deliver(messages: readonly Message[]): void {
    for (const message of messages) this.#replica(message.to).call((group) => group.receive(message, false))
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

/** A cut needs the journal, then two syncs of the file, then the journal again. */
function positionText({ term, minor, offset }: LogPosition): string {
  return `${term}.${minor}@${offset}`
}

function markText({ term, minor, startOffset, voters, oldVoters }: Mark): string {
  const old = oldVoters === null ? '' : ` from ${oldVoters.join('')}`
  return `${term}.${minor}@${startOffset}(${voters.join('')}${old})`
}

function entryText(entry: Entry): string {
  return entry.type === 'mark' ? markText(entry.mark) : `${entry.from}-${entry.to - 1}`
}

function logText({ marks, batches, startOffset }: ToyLog): string {
  const values = batches.map(({ baseOffset, value }) => `${baseOffset}=${value}`)
  return `from ${startOffset}: ${marks.list().map(markText).join(' ')} ${values.join(' ')}`.trimEnd()
}

function messageText(message: Message): string {
  return `${message.from} -> ${message.to} term ${message.term}: ${contentText(message)}`
}

function contentText(message: Message): string {
  switch (message.type) {
    case 'vote-request':
      return `${message.isPreVote ? 'would you vote' : 'vote'} for ${positionText(message.position)}?${message.isComplete ? ' (which has all)' : ''}`
    case 'vote-reply':
      return `${message.isPreVote ? 'pre-vote' : 'vote'} ${message.isGranted ? 'granted' : 'refused'} at ${positionText(message.position)}`
    case 'append': {
      const entries = message.entries.length === 0 ? 'nothing' : message.entries.map(entryText).join(' ')
      return `${entries} behind ${positionText(message.previous)}, committed ${positionText(message.commit)}`
    }
    case 'heartbeat':
      return `committed ${positionText(message.commit)}`
    case 'held':
    case 'reminder':
      return `${message.type} ${positionText(message.position)}`
    case 'mismatch':
      return `mismatch, ${message.hint === null ? 'nothing here' : `perhaps at ${positionText(message.hint)}`}`
    case 'reset':
      return `begin at ${message.startOffset} under ${markText(message.mark)}`
    case 'stand-now':
      return 'stand now'
    case 'outdated':
      return 'your term is over'
  }
}
