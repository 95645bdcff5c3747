/** A source file prepared for the lint rules, with code and comments separated. */
export interface SourceFile {
  /** The path from the package root, with `/` between the parts. */
  readonly path: string
  readonly text: string
  /**
   * `text` with comments and the contents of strings, templates and regular expressions replaced by spaces.
   */
  readonly code: string
  /** `text` with everything except comments replaced by spaces. */
  readonly comments: string
  readonly imports: readonly ImportLine[]
  /** Position of the first character of each line. */
  readonly lineStarts: readonly number[]
}

/** One import or re-export. */
interface ImportLine {
  readonly specifier: string
  readonly line: number
  /** The imported names before aliasing. `*` means all exports. */
  readonly names: readonly string[]
  /** Whether only types are imported, so that the module is not executed. */
  readonly isTypeOnly: boolean
}

/** A lint rule violation. */
export interface Finding {
  readonly path: string
  readonly line: number
  readonly rule: string
  readonly message: string
}

/** Scans a TypeScript file. Never throws: unrecognized text is treated as code. */
export function parseSource(path: string, text: string): SourceFile {
  const { code, comments } = maskLiterals(text)
  const lineStarts = [0]
  for (let at = text.indexOf('\n'); at >= 0; at = text.indexOf('\n', at + 1)) lineStarts.push(at + 1)
  const imports = findImports(text, code, lineStarts)
  return { path, text, code, comments, imports, lineStarts }
}

/** The 1-based line of a position. */
export function lineOf(lineStarts: readonly number[], at: number): number {
  let low = 0
  let high = lineStarts.length - 1
  while (low < high) {
    const middle = (low + high + 1) >> 1
    if (lineStarts[middle]! <= at) low = middle
    else high = middle - 1
  }
  return low + 1
}

function findImports(text: string, code: string, lineStarts: readonly number[]): ImportLine[] {
  const found: ImportLine[] = []
  const pattern =
    /\b(?:import|export)\b(?:[^'"`;=()]*?\bfrom\b)?\s*(['"])|\b(?:import|require)\s*\(\s*(['"])/g
  for (const match of code.matchAll(pattern)) {
    const quote = match[1] ?? match[2]!
    const start = match.index + match[0].length
    const end = code.indexOf(quote, start)
    if (end <= start) continue
    const line = lineOf(lineStarts, match.index)
    found.push({ specifier: text.slice(start, end), line, ...namesIn(match[0]) })
  }
  return found
}

function namesIn(statement: string): Pick<ImportLine, 'names' | 'isTypeOnly'> {
  const isTypeOnly = /^\w+\s+type\b/.test(statement)
  const list = /\{([^}]*)\}/.exec(statement)?.[1]
  if (list === undefined) return { names: ['*'], isTypeOnly }
  const parts = list.split(',').flatMap((part) => (part.trim() === '' ? [] : [part.trim()]))
  return {
    names: parts.map((part) => /^(?:type\s+)?(\w+)/.exec(part)?.[1] ?? part),
    isTypeOnly: isTypeOnly || parts.every((part) => /^type\s/.test(part)),
  }
}

/** Matches the JavaScript keywords after which a slash starts a regular expression instead of a division. */
const WORD_BEFORE_EXPRESSION =
  /(?:^|[^\w$.])(?:return|typeof|case|in|of|delete|void|throw|new|else|do|await|yield|instanceof)$/

// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
function maskLiterals(text: string): { code: string; comments: string } {
  const literals: Span[] = []
  const comments: Span[] = []
  const templateDepths: number[] = []
  let braceDepth = 0
  const marks = /['"`/{}]/g
  const template = (from: number): number => {
    const end = templateEnd(text, from)
    literals.push({ from, to: end.at })
    if (end.opens) templateDepths.push(braceDepth++)
    return end.at + (end.opens ? 2 : 1)
  }
  for (let mark = marks.exec(text); mark !== null; mark = marks.exec(text)) {
    const at = mark.index
    const next = text[at + 1]
    if (mark[0] === '/' && (next === '/' || next === '*')) {
      const stop = next === '/' ? text.indexOf('\n', at) : text.indexOf('*/', at + 2) + 2
      const to = stop < at + 2 ? text.length : stop
      comments.push({ from: at, to })
      marks.lastIndex = to
    } else if (isJsxPunctuation(text, at)) {
      marks.lastIndex = at + 1
    } else if (mark[0] === "'" || mark[0] === '"') {
      const to = literalEnd(text, at + 1, mark[0])
      literals.push({ from: at + 1, to })
      marks.lastIndex = to + 1
    } else if (mark[0] === '`') {
      marks.lastIndex = template(at + 1)
    } else if (mark[0] === '/' && startsExpression(text, at, comments)) {
      const to = regexEnd(text, at + 1)
      literals.push({ from: at + 1, to })
      marks.lastIndex = to + 1
    } else if (mark[0] === '{') {
      braceDepth++
    } else if (mark[0] === '}' && templateDepths.at(-1) === --braceDepth) {
      templateDepths.pop()
      marks.lastIndex = template(at + 1)
    }
  }
  const notCode = [...literals, ...comments].sort((a, b) => a.from - b.from)
  return { code: parts(text, notCode).outside, comments: parts(text, comments).inside }
}

/** Returns whether the character is the slash of a JSX closing tag, or an apostrophe in JSX text. */
function isJsxPunctuation(text: string, at: number): boolean {
  return /^(?:<\/|\w')$/.test(text.slice(at - 1, at + 1))
}

interface Span {
  readonly from: number
  readonly to: number
}

/**
 * Splits text into the parts inside and outside the spans. Both are padded with spaces to preserve positions.
 */
function parts(text: string, spans: readonly Span[]): { inside: string; outside: string } {
  const blank = text.replace(/[^\n]+/g, (line) => ' '.repeat(line.length))
  let inside = ''
  let outside = ''
  let at = 0
  for (const { from, to } of spans) {
    inside += blank.slice(at, from) + text.slice(from, to)
    outside += text.slice(at, from) + blank.slice(from, to)
    at = to
  }
  return { inside: inside + blank.slice(at), outside: outside + text.slice(at) }
}

function literalEnd(text: string, from: number, quote: string): number {
  for (let at = from; at < text.length; at++) {
    if (text[at] === '\\') at++
    else if (text[at] === quote || text[at] === '\n') return at
  }
  return text.length
}

function templateEnd(text: string, from: number): { at: number; opens: boolean } {
  for (let at = from; at < text.length; at++) {
    if (text[at] === '\\') at++
    else if (text[at] === '`') return { at, opens: false }
    else if (text[at] === '$' && text[at + 1] === '{') return { at, opens: true }
  }
  return { at: text.length, opens: false }
}

function regexEnd(text: string, from: number): number {
  let inClass = false
  for (let at = from; at < text.length; at++) {
    const character = text[at]
    if (character === '\\') at++
    else if (character === '\n') return at
    else if (character === '[') inClass = true
    else if (character === ']') inClass = false
    else if (character === '/' && !inClass) return at
  }
  return text.length
}

function startsExpression(text: string, at: number, comments: readonly Span[]): boolean {
  let end = text.slice(0, at).trimEnd().length
  for (let last = comments.length - 1; comments[last]?.to === end; last--) {
    end = text.slice(0, comments[last]!.from).trimEnd().length
  }
  if (end === 0) return true
  if (/[\w$]/.test(text[end - 1]!)) return WORD_BEFORE_EXPRESSION.test(text.slice(Math.max(0, end - 13), end))
  return !/(?:[)\]}'"`]|[\w)\]]!|\+\+|--)$/.test(text.slice(Math.max(0, end - 2), end))
}
