import { render } from "preact";
import { follow } from "./api/live";
import { App } from "./app/App";
import { onKey } from "./app/keys";
import "./styles/index.css";

addEventListener("keydown", onKey);
follow(undefined);
const root = document.getElementById("app");
if (root) render(<App />, root);
