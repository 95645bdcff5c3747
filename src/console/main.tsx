import 'uplot/dist/uPlot.min.css'
import { renderApp } from './lib/render-app.ts'
import { App } from './shell/app.tsx'
import { SessionGate } from './shell/session-gate.tsx'

renderApp(
  <SessionGate>
    <App />
  </SessionGate>,
)
