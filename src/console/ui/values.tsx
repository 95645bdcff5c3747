import { signal } from '@preact/signals'
import { Copy } from 'lucide'
import { useMemo, useState } from 'preact/hooks'
import { formatCount, formatDuration } from '../lib/format.ts'
import { formatTime, isUtc } from '../lib/time-zone.ts'
import { Icon } from './icon.tsx'
import { showToast } from './overlays.tsx'

const PREVIEW_LENGTH = 20_000
const INDENT_DEPTH_MAX = 20
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:]+/g

/** Explains a number that is the difference between two offsets. */
export const OFFSETS_NOTE = 'Erased records, compacted records and transaction markers count too'

/** Shows the white space in a name or key that a browser would hide: all but single spaces between words. */
export function revealSpaces(text: string): string {
  return text
    .replace(/ {2,}|^ | $/g, (spaces) => '␣'.repeat(spaces.length))
    .replace(/[^\S ]/g, (space) => `‹U+${space.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}›`)
}

/**
 * Increments every second, so that relative times such as "5 min ago" render again even though their props
 * are unchanged.
 */
const tick = signal(0)
setInterval(() => tick.value++, 1_000)

interface TimeProps {
  /** Epoch milliseconds, or an RFC 3339 time. */
  readonly value: number | string
  /** Shows the distance from now, such as "5 min ago". */
  readonly isRelative?: boolean
  readonly withMs?: boolean
}

/** A point in time, in the time zone that the user has selected. */
export function Time({ value, isRelative = false, withMs = false }: TimeProps) {
  const text = formatTime(value, { withMs })
  if (isRelative) void tick.value
  const seconds = Math.round((new Date(value).getTime() - Date.now()) / 1000)
  const distance = formatDuration(Math.abs(seconds) * 1000)
  const relative = seconds === 0 ? 'now' : seconds > 0 ? `in ${distance}` : `${distance} ago`
  return (
    <time title={`${text} ${isUtc.value ? 'UTC' : 'local time'}, ${relative}`}>
      {isRelative ? relative : text}
    </time>
  )
}

/** An icon button that copies `text`. `label` completes its name, as in "Copy command". */
function CopyButton({ text, label }: { readonly text: string; readonly label: string }) {
  async function copy(): Promise<void> {
    try {
      await navigator.clipboard.writeText(text)
      showToast('Copied')
    } catch {
      showToast('The browser blocked the clipboard. Select the text to copy it.')
    }
  }
  return (
    <button type="button" class="quiet" aria-label={`Copy ${label}`} title={`Copy ${label}`} onClick={copy}>
      <Icon of={Copy} />
    </button>
  )
}

interface CodeProps {
  readonly text: string
  /** The name of the text, in lower case, such as "response body". */
  readonly label: string
  /** Indents and highlights the text if it is valid JSON. */
  readonly isJson?: boolean
}

/** A block of monospace text with a copy button. Long text is shortened until the user expands it. */
export function Code({ text, label, isJson = false }: CodeProps) {
  const [isExpanded, setExpanded] = useState(false)
  const isLong = text.length > PREVIEW_LENGTH
  const content = useMemo(() => {
    if (isLong && !isExpanded) return text.slice(0, PREVIEW_LENGTH)
    const tokens = isJson ? indentJson(text) : null
    if (tokens === null) return text
    if (isLong) return tokens.join('')
    return tokens.map((token, index) => {
      const kind = tokens[index + 1] === ': ' ? 'key' : token[0] === '"' ? 'string' : 'literal'
      return /^["\w-]/.test(token) ? <span class={`json-${kind}`}>{token}</span> : token
    })
  }, [text, isJson, isExpanded])
  return (
    <div class="code">
      <pre tabIndex={0}>{content}</pre>
      <CopyButton text={text} label={label} />
      {isLong && !isExpanded && (
        <button type="button" onClick={() => setExpanded(true)}>
          Show all {formatCount(text.length, 'character')}
        </button>
      )}
    </div>
  )
}

/** Splits JSON into tokens with indentation, or returns null if it is invalid. Numbers keep all digits. */
function indentJson(text: string): string[] | null {
  try {
    JSON.parse(text)
  } catch {
    return null
  }
  let depth = 0
  const newline = (level: number) => `\n${'  '.repeat(Math.min(level, INDENT_DEPTH_MAX))}`
  return text.match(JSON_TOKEN)!.map((token) => {
    if (token === '{' || token === '[') return token + newline(++depth)
    if (token === '}' || token === ']') return newline(--depth) + token
    if (token === ',') return token + newline(depth)
    return token === ':' ? ': ' : token
  })
}
