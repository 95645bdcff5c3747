/**
 * Regular expressions from clients, in the RE2 syntax that Kafka accepts. re2js loads on first use.
 *
 * re2js parses and compiles them. Its matchers cannot pause and cache megabytes per pattern, so the compiled
 * program runs here, as a Thompson NFA. That relies on the program format of the pinned re2js version.
 */

import { createRequire } from 'node:module'
import { sumBy } from './collections.ts'
import type { Steps } from './time-slice.ts'

const PATTERN_LENGTH_MAX = 2000
/** The maximum number of characters and operators after repetitions are expanded. */
const EXPANDED_SIZE_MAX = 3000
const REPETITIONS_MAX = 2000
/** Bounds the pattern's length times the repetitions of its groups, which the parser copies. */
const COPIED_LENGTH_MAX = 20_000
/** Syntax that is costly to parse, and how often a pattern may contain it. */
const SYNTAX_LIMITS = [
  { name: 'groups and counted repetitions', syntax: /[({]/g, countMax: 64 },
  { name: 'dots and character classes', syntax: /[.[]|\\[dsw]/gi, countMax: 200 },
  { name: 'Unicode classes', syntax: /\\p/gi, countMax: 4 },
]
const FOLDED_CHARACTERS_MAX = 4000
const INSTRUCTIONS_PER_STEP = 10_000
const ELEMENT_BYTES = 1024

const require = createRequire(import.meta.url)

/** A valid regular expression from a client. */
export interface Pattern {
  /** The estimated memory use, which does not grow with the texts that are matched. */
  readonly bytes: number
  /** Tests whether a whole text matches, in linear time. */
  matches(text: string): Steps<boolean>
}

/** Compiles a client's regular expression. Returns the reason if it is invalid or too large. */
export function compilePattern(pattern: string): Pattern | string {
  const violation = checkParsingCost(pattern)
  if (violation !== null) return violation
  const { RE2JSException, RE2Set }: typeof import('re2js') = require('re2js')
  // Unlike RE2JS.compile, a set parses and compiles separately, and skips costly optimizations.
  const set = new RE2Set()
  try {
    set.add(pattern)
  } catch (error) {
    if (error instanceof RE2JSException) return error.message
    throw error
  }
  const size = expandedSize(set.regexps[0])
  if (size > EXPANDED_SIZE_MAX) return `the pattern expands to more than ${EXPANDED_SIZE_MAX} elements`
  let nfa: Nfa | undefined
  return {
    bytes: (size + 1) * ELEMENT_BYTES,
    *matches(text) {
      if (nfa === undefined) {
        yield
        set.compile()
        nfa = new Nfa(set.prog.inst, set.prog.start)
        yield
      }
      return yield* nfa.matches(text)
    },
  }
}

/** Rejects text that could take more than a few milliseconds to parse. The estimates err on the high side. */
function checkParsingCost(pattern: string): string | null {
  if (pattern.length > PATTERN_LENGTH_MAX)
    return `the pattern is longer than ${PATTERN_LENGTH_MAX} characters`
  for (const { name, syntax, countMax } of SYNTAX_LIMITS)
    if ((pattern.match(syntax)?.length ?? 0) > countMax)
      return `the pattern has more than ${countMax} ${name}`
  let repetitions = 0
  let copiedLength = pattern.length
  for (const [, groupEnd, min, max] of pattern.matchAll(/(\)|\\E)?(?<![^\\]\\x)\{(\d+)(?:,(\d*))?\}/g)) {
    const count = Math.max(1, Number(max || min))
    repetitions += count
    if (groupEnd !== undefined) copiedLength *= count
  }
  if (repetitions > REPETITIONS_MAX || copiedLength > COPIED_LENGTH_MAX)
    return 'the pattern has too many repetitions'
  if (/\(\?[a-zA-Z]*i/.test(pattern) && foldedCharacterCount(pattern) > FOLDED_CHARACTERS_MAX)
    return 'the case-insensitive character ranges of the pattern are too large'
  return null
}

/** Case folding visits every character of a range from `A` on. */
function foldedCharacterCount(pattern: string): number {
  const fromFirstClass = pattern.slice(pattern.indexOf('['))
  return sumBy(
    [...fromFirstClass.matchAll(/-(?=\\x\{(\w+)|(\\[x\d])|(.))/gsu)],
    ([, hex, shortEscape, literal]) => {
      const last = shortEscape ? 0o777 : (literal?.codePointAt(0) ?? (Number.parseInt(hex!, 16) || 0))
      return Math.max(0, last - 64)
    },
  )
}

interface SyntaxNode {
  readonly op: number
  readonly subs: readonly SyntaxNode[] | null
  /** The characters of a literal, or the ranges of a class, which are much cheaper to compile. */
  readonly runes: ArrayLike<number>
}

const LITERAL_NODE = 2

/** Stops counting above the limit. */
function expandedSize(root: SyntaxNode): number {
  const pending = [root]
  let size = 0
  for (const node of pending) {
    size +=
      (node.subs?.length ?? 0) + (node.op === LITERAL_NODE ? node.runes.length - 1 : node.runes.length >> 8)
    if (size > EXPANDED_SIZE_MAX) break
    pending.push(...(node.subs ?? []))
  }
  return size
}

interface Instruction {
  readonly op: number
  /** The next instruction. */
  readonly out: number
  /** The second branch of an alternative, or the `POSITION` flags of an assertion. */
  readonly arg: number
  matchRune(codePoint: number): boolean
}

/** Opcodes of re2js. All from `character` on consume a character, and unlisted ones only continue. */
const OP = { alternative: 1, assertion: 4, fail: 5, match: 6, character: 8 }
const POSITION = { lineStart: 1, lineEnd: 2, textStart: 4, textEnd: 8, wordBoundary: 16, noWordBoundary: 32 }

class Nfa {
  readonly #program: readonly Instruction[]
  readonly #start: number
  /** For each instruction, the last round that reached it. */
  readonly #visits: Float64Array
  #round = 0
  #work = 0

  constructor(program: readonly Instruction[], start: number) {
    this.#program = program
    this.#start = start
    this.#visits = new Float64Array(program.length)
  }

  *matches(text: string): Steps<boolean> {
    let threads = [this.#start]
    for (let position = 0; threads.length > 0; position += text.codePointAt(position)! > 0xffff ? 2 : 1) {
      if (this.#work > INSTRUCTIONS_PER_STEP) {
        this.#work = 0
        yield
      }
      threads = this.#advance(threads, text, position)
      if (position === text.length) break
    }
    return threads.length > 0
  }

  /** Returns the threads that survive the character at `position`, or that match at the end of the text. */
  #advance(threads: number[], text: string, position: number): number[] {
    const codePoint = text.codePointAt(position)
    const round = ++this.#round
    const survivors: number[] = []
    for (let index = threads.pop(); index !== undefined; index = threads.pop()) {
      this.#work++
      if (this.#visits[index] === round) continue
      this.#visits[index] = round
      const instruction = this.#program[index]!
      const { op, out, arg } = instruction
      if (op >= OP.character) {
        if (codePoint !== undefined && instruction.matchRune(codePoint)) survivors.push(out)
      } else if (op === OP.match) {
        if (codePoint === undefined) survivors.push(index)
      } else if (op === OP.alternative) threads.push(out, arg)
      else if (op === OP.assertion ? (arg & ~flagsAt(text, position)) === 0 : op !== OP.fail)
        threads.push(out)
    }
    return survivors
  }
}

function flagsAt(text: string, position: number): number {
  const before = text.charAt(position - 1)
  const after = text.charAt(position)
  let flags = /\w/.test(before) === /\w/.test(after) ? POSITION.noWordBoundary : POSITION.wordBoundary
  if (before === '') flags |= POSITION.textStart
  if (before === '' || before === '\n') flags |= POSITION.lineStart
  if (after === '') flags |= POSITION.textEnd
  if (after === '' || after === '\n') flags |= POSITION.lineEnd
  return flags
}
