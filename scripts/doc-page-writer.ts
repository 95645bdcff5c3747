import { existsSync, readFileSync, writeFileSync } from 'node:fs'

/** Formats a Markdown table, without column padding. */
export function table(headings: readonly string[], rows: readonly (readonly string[])[]): string {
  const lines = [headings, headings.map(() => '---'), ...rows]
  return lines
    .map((cells) => `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`)
    .join('\n')
}

/**
 * Writes a page from its paragraphs. With `--check`, writes nothing and fails if the page on disk differs.
 */
export function writePage(path: string, paragraphs: readonly string[]): void {
  const text = `${paragraphs.join('\n\n')}\n`
  if (existsSync(path) && readFileSync(path, 'utf8') === text) return
  if (process.argv.includes('--check')) {
    console.error(`${path} is out of date. Run \`npm run generate\`.`)
    process.exitCode = 1
  } else writeFileSync(path, text)
}
