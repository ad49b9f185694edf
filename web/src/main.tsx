import { render } from "preact";
import { App } from "./app/App";
import { startSession } from "./auth/session";
import "./styles/index.css";

void startSession();
const root = document.getElementById("app");
if (root) render(<App />, root);
