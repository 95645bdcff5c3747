/** A request for an exclusive lock, and its result. */
export type LockOperation = {
  readonly sentMs: number
  /** null if no response arrived. The request may then have taken effect at any later time, or never. */
  readonly completedMs: number | null
} /** `given`: an acquisition with a unique id. Its token is null if no response arrived. */ & (
  | { readonly kind: 'given'; readonly id: string; readonly token: number | null }
  /** The acquisition was rejected because another client holds the lock. */
  | { readonly kind: 'busy'; readonly holder: { readonly id: string; readonly token: number } }
  | { readonly kind: 'renewed' | 'released' | 'lost'; readonly token: number }
)

/** A lock operation prepared for the linearizability search, in which every grant has a fencing token. */
type Step = LockOperation & { readonly token?: number }

/** The state of the lock after a step. */
interface LockState {
  /** The holder's token, or 0 if the lock is free. */
  readonly holder: number
  /** The earliest time at which the lease can expire. */
  readonly untilMs: number
  readonly lastToken: number
  /** A lower bound for the current time. */
  readonly nowMs: number
}

interface SearchNode extends LockState {
  /**
   * The index before which the linearizability search has applied all lock operations. `more` lists the later
   * ones that it has also applied.
   */
  readonly from: number
  readonly more: readonly number[]
}

/**
 * Checks one lock's history for linearizability, with the search of Wing and Gong. A lease may expire no
 * earlier than `ttlMs` after its grant or renewal. Returns a violation message, or null if the history is
 * linearizable. Fencing tokens must be `increasing`; tokens that clients choose are only `unique`.
 */
export function findLockViolation(
  history: readonly LockOperation[],
  ttlMs: number,
  tokens: 'increasing' | 'unique' = 'increasing',
): string | null {
  const steps = stepsOf(history)
  const visited = new Set<string>()
  const stack: SearchNode[] = [{ holder: 0, untilMs: 0, lastToken: 0, nowMs: 0, from: 0, more: [] }]
  let farthest: SearchNode = stack[0]!
  for (let node = stack.pop(); node !== undefined; node = stack.pop()) {
    const { holder, untilMs, nowMs, from, more } = node
    const key = `${from} ${more} ${holder} ${untilMs} ${nowMs}`
    if (visited.has(key)) continue
    visited.add(key)
    if (from + more.length > farthest.from + farthest.more.length) farthest = node
    const open: number[] = []
    let endMs = Number.POSITIVE_INFINITY
    // Steps are sorted by send time. A step sent after the earliest completion cannot be next.
    for (let index = from; index < steps.length && steps[index]!.sentMs <= endMs; index++) {
      if (more.includes(index)) continue
      open.push(index)
      endMs = Math.min(endMs, completionMsOf(steps[index]!))
    }
    if (endMs === Number.POSITIVE_INFINITY) return null
    for (const index of open.reverse()) {
      const next = applyStep(tokens === 'unique' ? { ...node, lastToken: 0 } : node, steps[index]!, ttlMs)
      if (next !== null) stack.push({ ...next, ...markApplied(from, more, index) })
    }
  }
  const { holder, from, more } = farthest
  const stuck = steps.find(
    (step, index) => index >= from && !more.includes(index) && step.completedMs !== null,
  )
  return `not linearizable with ${holder === 0 ? 'no holder' : `holder ${holder}`}: ${JSON.stringify(stuck)}`
}

function completionMsOf(step: Step): number {
  return step.completedMs ?? Number.POSITIVE_INFINITY
}

/**
 * Converts a history to steps. An acquisition without a response counts only if another client saw it hold
 * the lock. It may be revoked at any time, because its client cannot release it.
 */
function stepsOf(history: readonly LockOperation[]): readonly Step[] {
  const knownTokens = new Set(
    history.map((operation) => (operation.kind === 'given' ? operation.token : null)),
  )
  const steps: Step[] = history.filter(
    (operation) => operation.kind !== 'given' || operation.token !== null,
  ) as Step[]
  for (const operation of history) {
    if (operation.kind !== 'busy' || knownTokens.has(operation.holder.token)) continue
    const { id, token } = operation.holder
    knownTokens.add(token)
    const request = history.find((other) => other.kind === 'given' && other.id === id)
    if (request === undefined) continue
    const { sentMs } = request
    steps.push({ kind: 'given', id, token, sentMs, completedMs: null })
    steps.push({ kind: 'released', token, sentMs, completedMs: null })
  }
  return steps.sort((operation, other) => operation.sentMs - other.sentMs)
}

function markApplied(
  from: number,
  more: readonly number[],
  index: number,
): Pick<SearchNode, 'from' | 'more'> {
  const all = [...more, index].sort((one, other) => one - other)
  let end = from
  while (all[0] === end) {
    all.shift()
    end++
  }
  return { from: end, more: all }
}

/**
 * Applies a step at the earliest possible time. Returns the new state, or null if the step cannot be next.
 */
function applyStep(state: LockState, step: Step, ttlMs: number): LockState | null {
  const { holder, untilMs, lastToken } = state
  const nowMs = Math.max(state.nowMs, step.sentMs)
  /** The earliest time at which the lock can be free. */
  const freeMs = holder === 0 ? nowMs : Math.max(nowMs, untilMs)
  const at = (ms: number, next: Partial<LockState>): LockState | null =>
    ms > completionMsOf(step) ? null : { ...state, nowMs: ms, ...next }
  switch (step.kind) {
    case 'given': {
      const token = step.token!
      if (token <= lastToken) return null
      return at(freeMs, { holder: token, lastToken: token, untilMs: freeMs + ttlMs })
    }
    case 'busy':
      return holder === step.holder.token ? at(nowMs, {}) : null
    case 'renewed':
      return holder === step.token ? at(nowMs, { untilMs: nowMs + ttlMs }) : null
    case 'released':
      return holder === step.token ? at(nowMs, { holder: 0 }) : null
    case 'lost':
      return holder === step.token ? at(freeMs, { holder: 0 }) : at(nowMs, {})
  }
}
