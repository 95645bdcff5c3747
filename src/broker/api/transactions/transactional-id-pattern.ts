/**
 * A subset of RE2 regular expressions for filtering transactional IDs: literals, `.`, character classes, the
 * escapes \d \w \s and their negations, groups, alternation, `* + ? {n,m}` (greedy or lazy), `^` and `$`.
 * Matching simulates an NFA without backtracking, so its time is bounded by the compiled pattern's size times
 * the ID's length.
 */

type CharPredicate = (code: number) => boolean

/** One state of a compiled regular expression. Transitions are indexes into the array of states. */
type NfaState =
  | { readonly kind: 'character'; readonly test: CharPredicate; readonly next: number }
  | { readonly kind: 'split'; readonly first: number; second: number }
  | { readonly kind: 'start' | 'end'; readonly next: number }
  | { readonly kind: 'found' }

type PatternNode =
  | { readonly kind: 'character'; readonly test: CharPredicate }
  | { readonly kind: 'start' | 'end' }
  | { readonly kind: 'sequence' | 'choice'; readonly nodes: readonly PatternNode[] }
  | { readonly kind: 'repeat'; readonly node: PatternNode; readonly min: number; readonly max: number }

const PATTERN_LENGTH_MAX = 255
const REPEAT_MAX = 1000
const STATES_MAX = 4000
/**
 * The maximum number of nodes in a regular expression after its repetitions are expanded. Bounds compile
 * time, which `STATES_MAX` does not, because an empty group adds no state.
 */
const EXPANDED_NODES_MAX = 20_000
const GROUP_DEPTH_MAX = 50

class PatternError extends Error {}

const isDigit: CharPredicate = (code) => code >= 48 && code <= 57
const isWord: CharPredicate = (code) =>
  isDigit(code) || (code >= 65 && code <= 90) || (code >= 97 && code <= 122) || code === 95
const isSpace: CharPredicate = (code) => code === 32 || (code >= 9 && code <= 13)
const not =
  (test: CharPredicate): CharPredicate =>
  (code) =>
    !test(code)
const CLASS_ESCAPES: Readonly<Record<string, CharPredicate>> = {
  d: isDigit,
  D: not(isDigit),
  w: isWord,
  W: not(isWord),
  s: isSpace,
  S: not(isSpace),
}
const CONTROL_ESCAPES: Readonly<Record<string, number>> = { t: 9, n: 10, v: 11, f: 12, r: 13 }

/**
 * Compiles a regular expression to a function that tests an entire transactional ID. Returns null if the
 * pattern is invalid or too large.
 */
export function compileTransactionalIdPattern(pattern: string): ((id: string) => boolean) | null {
  if (pattern.length > PATTERN_LENGTH_MAX) return null
  try {
    const states: NfaState[] = [{ kind: 'found' }]
    const root = new Parser(pattern).parse()
    if (expandedSize(root) > EXPANDED_NODES_MAX) return null
    const first = compile(root, 0, states)
    return (id) => matchesNfa(states, first, id)
  } catch (error) {
    if (error instanceof PatternError) return null
    throw error
  }
}

/** Returns the number of nodes in a pattern after its repetitions are expanded. */
function expandedSize(node: PatternNode): number {
  if ('nodes' in node) return node.nodes.reduce((sum, child) => sum + expandedSize(child), 1)
  if (node.kind !== 'repeat') return 1
  return 1 + expandedSize(node.node) * (Number.isFinite(node.max) ? node.max : node.min + 1)
}

class Parser {
  readonly #text: string
  #position = 0
  #depth = 0

  constructor(text: string) {
    this.#text = text
  }

  parse(): PatternNode {
    const node = this.#parseAlternation()
    if (this.#position < this.#text.length)
      throw new PatternError('unmatched closing parenthesis in the transactional id pattern')
    return node
  }

  #peek(): string {
    return this.#text[this.#position] ?? ''
  }

  #consume(text: string): boolean {
    if (!this.#text.startsWith(text, this.#position)) return false
    this.#position += text.length
    return true
  }

  #parseAlternation(): PatternNode {
    const nodes: PatternNode[] = [this.#parseSequence()]
    while (this.#consume('|')) nodes.push(this.#parseSequence())
    return nodes.length === 1 ? nodes[0]! : { kind: 'choice', nodes }
  }

  #parseSequence(): PatternNode {
    const nodes: PatternNode[] = []
    while (this.#position < this.#text.length && this.#peek() !== '|' && this.#peek() !== ')')
      nodes.push(this.#parseRepetition())
    return { kind: 'sequence', nodes }
  }

  #parseRepetition(): PatternNode {
    const node = this.#parseAtom()
    const range = this.#parseQuantifier()
    if (range === null) return node
    this.#consume('?')
    if (this.#parseQuantifier() !== null)
      throw new PatternError('the transactional id pattern has a quantifier with nothing to repeat')
    return { kind: 'repeat', node, ...range }
  }

  #parseQuantifier(): { min: number; max: number } | null {
    if (this.#consume('*')) return { min: 0, max: Number.POSITIVE_INFINITY }
    if (this.#consume('+')) return { min: 1, max: Number.POSITIVE_INFINITY }
    if (this.#consume('?')) return { min: 0, max: 1 }
    const braces = /^\{(\d{1,4})(?:(,)(\d{0,4}))?\}/.exec(this.#text.slice(this.#position))
    if (braces === null) return null
    this.#position += braces[0].length
    const min = Number(braces[1])
    const max =
      braces[2] === undefined ? min : braces[3] === '' ? Number.POSITIVE_INFINITY : Number(braces[3])
    const isValid = min <= REPEAT_MAX && max >= min && (max <= REPEAT_MAX || max === Number.POSITIVE_INFINITY)
    if (!isValid) throw new PatternError('invalid repetition count in the transactional id pattern')
    return { min, max }
  }

  #parseAtom(): PatternNode {
    if (this.#consume('(')) return this.#parseGroup()
    if (this.#consume('^')) return { kind: 'start' }
    if (this.#consume('$')) return { kind: 'end' }
    if (this.#consume('.')) return { kind: 'character', test: (code) => code !== 10 }
    if (this.#consume('[')) return { kind: 'character', test: this.#parseCharacterClass() }
    if (/[*+?]/.test(this.#peek()))
      throw new PatternError('the transactional id pattern has a quantifier with nothing to repeat')
    const character = this.#parseCharacter()
    return {
      kind: 'character',
      test: typeof character === 'number' ? (code) => code === character : character,
    }
  }

  #parseGroup(): PatternNode {
    if (this.#peek() === '?' && !this.#consume('?:'))
      throw new PatternError('unsupported group syntax in the transactional id pattern')
    if (++this.#depth > GROUP_DEPTH_MAX)
      throw new PatternError('groups in the transactional id pattern are nested too deeply')
    const node = this.#parseAlternation()
    if (!this.#consume(')'))
      throw new PatternError('missing closing parenthesis in the transactional id pattern')
    this.#depth--
    return node
  }

  /** Parses a literal or escaped character to its code, or a class escape such as \d to a predicate. */
  #parseCharacter(): number | CharPredicate {
    if (!this.#consume('\\')) {
      if (this.#position >= this.#text.length)
        throw new PatternError('unexpected end of the transactional id pattern')
      return this.#text.charCodeAt(this.#position++)
    }
    const escaped = this.#peek()
    this.#position++
    if (escaped === '') throw new PatternError('the transactional id pattern ends with a backslash')
    const test = CLASS_ESCAPES[escaped] ?? CONTROL_ESCAPES[escaped]
    if (test !== undefined) return test
    if (isWord(escaped.charCodeAt(0)))
      throw new PatternError('unknown escape sequence in the transactional id pattern')
    return escaped.charCodeAt(0)
  }

  #parseCharacterClass(): CharPredicate {
    const isNegated = this.#consume('^')
    const tests: CharPredicate[] = []
    while (tests.length === 0 || this.#peek() !== ']') {
      const low = this.#parseCharacter()
      const isRange =
        typeof low === 'number' && this.#peek() === '-' && this.#text[this.#position + 1] !== ']'
      if (!isRange) {
        tests.push(typeof low === 'number' ? (code) => code === low : low)
        continue
      }
      this.#position++
      const high = this.#parseCharacter()
      if (typeof high !== 'number' || high < low)
        throw new PatternError('invalid character range in the transactional id pattern')
      tests.push((code) => code >= low && code <= high)
    }
    this.#position++
    const isInClass: CharPredicate = (code) => tests.some((test) => test(code))
    return isNegated ? not(isInClass) : isInClass
  }
}

/**
 * Appends the NFA states that match `node` and then continue at state `next`. Returns the index of the entry
 * state.
 */
function compile(node: PatternNode, next: number, states: NfaState[]): number {
  if (states.length > STATES_MAX) throw new PatternError('the transactional id pattern is too large')
  const add = (state: NfaState): number => states.push(state) - 1
  switch (node.kind) {
    case 'character':
      return add({ kind: 'character', test: node.test, next })
    case 'start':
    case 'end':
      return add({ kind: node.kind, next })
    case 'sequence':
      return node.nodes.reduceRight((after, part) => compile(part, after, states), next)
    case 'choice':
      return node.nodes
        .map((part) => compile(part, next, states))
        .reduce((first, second) => add({ kind: 'split', first, second }))
    case 'repeat':
      return compileRepeat(node.node, node.min, node.max, next, states)
  }
}

function compileRepeat(
  node: PatternNode,
  min: number,
  max: number,
  next: number,
  states: NfaState[],
): number {
  let first = next
  if (max === Number.POSITIVE_INFINITY) {
    const loop = { kind: 'split' as const, first: next, second: next }
    first = states.push(loop) - 1
    loop.second = compile(node, first, states)
  } else {
    for (let count = min; count < max; count++) {
      const second = compile(node, first, states)
      first = states.push({ kind: 'split', first: next, second }) - 1
    }
  }
  for (let count = 0; count < min; count++) first = compile(node, first, states)
  return first
}

function matchesNfa(states: readonly NfaState[], first: number, id: string): boolean {
  let current = epsilonClosure(states, [first], 0, id)
  for (let position = 0; position < id.length && current.length > 0; position++) {
    const code = id.charCodeAt(position)
    const reached: number[] = []
    for (const index of current) {
      const state = states[index]!
      if (state.kind === 'character' && state.test(code)) reached.push(state.next)
    }
    current = epsilonClosure(states, reached, position + 1, id)
  }
  return current.some((index) => states[index]!.kind === 'found')
}

/**
 * Returns the distinct character and accepting states that are reachable from `from` without consuming input.
 */
function epsilonClosure(
  states: readonly NfaState[],
  from: readonly number[],
  position: number,
  id: string,
): number[] {
  const seen = new Set<number>()
  const closure: number[] = []
  const stack = [...from]
  while (stack.length > 0) {
    const index = stack.pop()!
    if (seen.has(index)) continue
    seen.add(index)
    const state = states[index]!
    if (state.kind === 'split') stack.push(state.first, state.second)
    else if (state.kind === 'character' || state.kind === 'found') closure.push(index)
    else if (state.kind === 'start' ? position === 0 : position === id.length) stack.push(state.next)
  }
  return closure
}
