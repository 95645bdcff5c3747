import 'uplot/dist/uPlot.min.css'
import './styles/tokens.css'
import './styles/shell.css'
import './styles/components.css'
import { options, render } from 'preact'
import { revealControls } from './lib/format.ts'
import { App } from './shell/app.tsx'
import { SessionGate } from './shell/session-gate.tsx'

// Every text node passes through this hook, so no page can be spoofed with invisible characters.
const nextHook = options.vnode
options.vnode = (node) => {
  if (typeof node.props === 'string') Object.assign(node, { props: revealControls(node.props) })
  nextHook?.(node)
}

render(
  <SessionGate>
    <App />
  </SessionGate>,
  document.body,
)
