import { type Document, isAlias, isMap, isScalar, isSeq, LineCounter, type Node, parseDocument } from 'yaml'
import { CliError } from '../common/cli-error.ts'

/** Maximum number of YAML nodes to read from one file. The limit guards against alias expansion. */
const NODES_MAX = 200_000
const NULL = /^(|~|null|Null|NULL)$/
const TRUE = /^(y|Y|yes|Yes|YES|true|True|TRUE|on|On|ON)$/
const FALSE = /^(n|N|no|No|NO|false|False|FALSE|off|Off|OFF)$/

interface YamlSource {
  readonly file: string
  readonly document: Document
  readonly lines: LineCounter
  nodeCount: number
}

/**
 * A value in a configuration of envoyproxy/ratelimit, read as its parser (go-yaml v2, YAML 1.1) reads it:
 * `010` and `yes` keep their spelling as strings, and null is the zero value. All methods throw a CliError
 * that names the line.
 */
export class YamlValue {
  readonly #source: YamlSource
  readonly #node: Node | null
  readonly #offset: number

  static parse(file: string, text: string): YamlValue {
    const lines = new LineCounter()
    const document = parseDocument(text, { schema: 'failsafe', lineCounter: lines, prettyErrors: false })
    const source = { file, document, lines, nodeCount: 0 }
    const [error] = document.errors
    if (error !== undefined) new YamlValue(source, null, error.pos[0]).fail(`invalid YAML: ${error.message}`)
    return new YamlValue(source, document.contents, 0)
  }

  private constructor(source: YamlSource, node: unknown, offset: number) {
    const provided = (node ?? null) as Node | null
    this.#source = source
    this.#offset = provided?.range?.[0] ?? offset
    this.#node = isAlias(provided)
      ? (provided.resolve(source.document) ?? this.fail('unknown YAML anchor'))
      : provided
    if (this.#node?.tag !== undefined) this.fail('YAML tags are not supported; remove the tag')
    if (++source.nodeCount > NODES_MAX) this.fail(`the file expands to more than ${NODES_MAX} YAML nodes`)
  }

  /** The file and line, such as `ratelimit.yaml:12`. */
  get location(): string {
    return `${this.#source.file}:${Math.max(1, this.#source.lines.linePos(this.#offset).line)}`
  }

  fail(message: string): never {
    throw new CliError(`${this.location}: ${message}`)
  }

  get isNull(): boolean {
    return this.#node === null || NULL.test(this.#unquotedText() ?? 'not plain')
  }

  asString(): string {
    if (this.isNull) return ''
    const text = isScalar(this.#node) ? String(this.#node.value) : this.fail('expected a string')
    // Versions of go-yaml disagree about whether these quoted strings mean null.
    if (text === 'null' || text === '~')
      this.fail(`the quoted string "${text}" is ambiguous and not supported`)
    return text
  }

  asBoolean(): boolean {
    if (this.isNull || FALSE.test(this.#unquotedText() ?? '')) return false
    return TRUE.test(this.#unquotedText() ?? '') || this.fail('expected true or false, without quotes')
  }

  asInteger(max: number): number {
    if (this.isNull) return 0
    const digits = this.#unquotedText() ?? ''
    const count = /^(0|[1-9][\d_]*)$/.test(digits) ? Number(digits.replaceAll('_', '')) : Number.NaN
    return count <= max ? count : this.fail(`expected a decimal integer from 0 to ${max}, without quotes`)
  }

  asList(): readonly YamlValue[] {
    if (this.isNull) return []
    if (!isSeq(this.#node)) this.fail('expected a list')
    return this.#node.items.map((item) => this.#child(item))
  }

  /** Reads a mapping that may have only these keys. A missing key has a null value. */
  fields<Name extends string>(...names: readonly Name[]): Readonly<Record<Name, YamlValue>> {
    const provided = this.#entries(names, 0)
    const entries = names.map((name) => [name, provided.get(name) ?? this.#child(null)])
    return Object.fromEntries(entries) as Record<Name, YamlValue>
  }

  #entries(names: readonly string[], depth: number): ReadonlyMap<string, YamlValue> {
    if (!isMap(this.#node)) this.fail(`expected a mapping with the keys ${names.join(', ')}`)
    if (depth > 16) this.fail('merge keys (<<) are nested too deeply')
    const entries = new Map<string, YamlValue>()
    const add = (key: YamlValue, name: string, value: YamlValue) => {
      // go-yaml v2 combines the two mappings, which YAML does not specify.
      if (entries.has(name) && isMap(value.#node))
        key.fail(`${name} is also set by a merge key (<<), which is ambiguous; set it only once`)
      entries.set(name, value)
    }
    for (const pair of this.#node.items) {
      const key: YamlValue = this.#child(pair.key)
      const value = this.#child(pair.value, key.#offset)
      if (key.#unquotedText() === '<<') {
        if (entries.size > 0) key.fail('a merge key (<<) must be the first key of its mapping')
        for (const merged of isSeq(value.#node) ? value.asList().toReversed() : [value])
          for (const [name, inherited] of merged.#entries(names, depth + 1)) add(key, name, inherited)
      } else if (names.includes(key.asString())) add(key, key.asString(), value)
      else key.fail(`unknown key '${key.asString()}'; valid keys here: ${names.join(', ')}`)
    }
    return entries
  }

  #child(node: unknown, offset = this.#offset): YamlValue {
    return new YamlValue(this.#source, node, offset)
  }

  /** Returns the text of an unquoted YAML scalar, or null for any other node. */
  #unquotedText(): string | null {
    return isScalar(this.#node) && this.#node.type === 'PLAIN' ? String(this.#node.value ?? '') : null
  }
}
