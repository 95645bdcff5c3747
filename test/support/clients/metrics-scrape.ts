const LINE = /^([a-zA-Z_:][\w:]*)(?:\{(.*)\})? (\S+)$/
const LABEL = /(\w+)="((?:[^"\\]|\\.)*)"/g

/** A parsed `/metrics` response. */
export class Scrape {
  readonly #values = new Map<string, number>()
  /** Metric types by name, in response order. */
  readonly types = new Map<string, string>()

  constructor(text: string) {
    for (const line of text.split('\n')) {
      if (line.startsWith('# TYPE ')) {
        const [, , name, type] = line.split(' ')
        this.types.set(name!, type!)
      }
      if (line === '' || line.startsWith('#')) continue
      const match = LINE.exec(line)
      if (match === null) throw new Error(`invalid metrics line: ${line}`)
      const labels = [...(match[2] ?? '').matchAll(LABEL)].map(([, name, value]) => [name!, value!] as const)
      this.#values.set(keyOf(match[1]!, Object.fromEntries(labels)), Number(match[3]))
    }
  }

  static async of(url: string): Promise<Scrape> {
    const response = await fetch(`${url}/metrics`)
    if (response.status !== 200) throw new Error(`/metrics returned ${response.status}`)
    return new Scrape(await response.text())
  }

  /** Returns undefined if the series does not exist. */
  value(name: string, labels: Readonly<Record<string, string>> = {}): number | undefined {
    return this.#values.get(keyOf(name, labels))
  }
}

function keyOf(name: string, labels: Readonly<Record<string, string>>): string {
  const sorted = Object.entries(labels).sort(([a], [b]) => (a < b ? -1 : 1))
  return JSON.stringify([name, sorted])
}
