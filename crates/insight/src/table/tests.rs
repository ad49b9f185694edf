use super::*;

/// 2024-02-13T14:30:00Z.
const AT: u64 = 1_707_834_600_000;

fn samples(text: &str, options: &Options) -> Vec<(u64, f64)> {
    let table = read(text, options).unwrap_or_else(|problem| panic!("{text}: {problem}"));
    table.samples.iter().map(|sample| (sample.time_ms, sample.value)).collect()
}

fn plain(text: &str) -> Vec<(u64, f64)> {
    samples(text, &Options::default())
}

#[test]
fn a_time_is_read_however_it_is_written() {
    for time in [
        "2024-02-13T14:30:00Z",
        "2024-02-13 14:30",
        "2024-02-13T23:30:00.000+09:00",
        "2024-02-13 09:30:00 -0500 EST",
        "2024/02/13 14:30:00 UTC",
        "13.02.2024 14:30",
        "13/02/24 14:30",
        "2/13/2024 2:30 PM",
        "13-Feb-2024 14:30:00",
        "Feb 13, 2024, 2:30 p.m.",
        "Tue, 13 Feb 2024 14:30:00 GMT",
        "2024年2月13日 14:30",
        "1707834600",
        "1707834600.000",
        "1707834600000",
        "1707834600000000000",
        "45335.6041666667",
        "20240213143000",
    ] {
        assert_eq!(plain(&format!("time;value\n{time};1\n")), [(AT, 1.0)], "{time}");
    }
}

#[test]
fn a_number_is_read_however_it_is_written() {
    for number in [
        "-1234.5",
        "-1234,5",
        "-1,234.5",
        "−1.234,5",
        "-1 234,5",
        "-1'234.5",
        "-1.2345e3",
        "($1,234.50)",
        "-1234.5 GB",
    ] {
        assert_eq!(plain(&format!("time;value\n1707834600;{number}\n")), [(AT, -1234.5)], "{number}");
    }
}

#[test]
fn the_series_is_found_in_any_layout() {
    for text in [
        "2024-02-13 14:30,1\n2024-02-13 15:30,2\n",
        "sep=;\nReport of 2024-02-14\n\nTime;CPU\n2024-02-13 15:30;2\n;\n2024-02-13 14:30;1\nTotal;3\n",
        "value\thost\ttime\n1\tnode-7\t2024-02-13 14:30\n2\tnode-7\t2024-02-13 15:30\n",
        "id,date,time,value\n1,2024-02-13,14:30,1\n2,2024-02-13,15:30,2\n",
        "\"Time\", \"cpu\"\n1707831000000,\n1707834600000, \"1\"\n\"Time\", \"cpu\"\n1707838200000,2\n1707841800000,NaN\n",
    ] {
        assert_eq!(plain(text), [(AT, 1.0), (AT + 3_600_000, 2.0)], "{text}");
    }
    let table = read("t,v\n2024-02-13,1\n2024-02-14,\n2024-02-13,2\nTotal,3\n", &Options::default())
        .expect("it is read");
    let [footer, missing, repeated] = &table.warnings[..] else { panic!("{table:?}") };
    assert!(footer.contains("line 5") && missing.contains("line 3") && repeated.contains("time of another"));
}

#[test]
fn what_is_ambiguous_is_settled_by_its_column_or_by_an_option() {
    assert_eq!(plain("01/02/2024;1,500\n13/02/2024;2,25\n")[0], (1_706_745_600_000, 1.5));
    let options = Options {
        value_column: Some("b".to_owned()),
        date_order: Some(DateOrder::MonthFirst),
        decimal_mark: Some('.'),
        ..Options::default()
    };
    assert_eq!(samples("t;a;b\n01/02/2024;7;1,500\n", &options), [(1_704_153_600_000, 1500.0)]);
}

#[test]
fn a_problem_names_its_line_and_the_remedy() {
    for (text, said) in [
        ("", "no row has a time and a number"),
        ("t,v\n2024-02-13 14:30 CST,1\n", "with an offset"),
        (
            "t,v\n01/02/2024,1\n",
            "line 2: \"01/02/2024\" may have the day or the month first; give --date-order",
        ),
        ("t;v\n2024-02-13;1.500\n", "line 2: \"1.500\" may have thousands or decimals; give --decimal-mark"),
        ("t,a,b\n2024-02-13,1,2\n", "\"a\", \"b\"; choose one with --value-column"),
        ("t,value\n2024-02-13,1\n2024-02-14,1,5\n", "line 3: it has 3 cells"),
        ("t,v\n2024-02-13,1\n\n2024-02-30,1\n", "line 4: \"2024-02-30\" is not a time"),
        ("t,v\n13/02/2024,1\n02/14/2024,1\n", "line 3: \"02/14/2024\" is not a date in the order"),
        ("t,v\n2024-02-13,#DIV/0!\n2024-02-14,1\n", "line 2: \"#DIV/0!\" is not a number"),
        ("t,v\n2024-02-13,1\n2024-02-14,many\n", "line 3: \"many\" is not a number"),
        ("t,v\n2024-02-13,1\n2024-02-14,1e999\n", "line 3: \"1e999\" is not a number up to"),
        ("t,v\n2024-02-13,900 MiB\n2024-02-14,1.1 Gb\n", "line 3: \"1.1 Gb\" has another unit"),
        ("t,v\n2024-02-13,$5\n2024-02-14,€5\n", "another unit"),
        ("t,v\n2024-02-13,$5\n2024-02-14,$1m\n", "another unit"),
        ("t,RAM Total,RAM Used\n2024-02-13,8,2\n", "choose one with --value-column"),
        (
            "t,service,v\n2024-02-13,EC2,1\n2024-02-13,S3,2\n",
            "\"service\" has several values: \"EC2\", \"S3\"",
        ),
        ("Service,2024-02-13,2024-02-14,2024-02-15\nS3,1,x,3\n", "column 3: \"x\" is not a number"),
    ] {
        let problem = read(text, &Options::default()).expect_err(text);
        assert!(problem.contains(said), "{text}: {problem}");
    }
}

fn values(text: &str, series: &[&str], combine: Option<Combine>) -> Vec<f64> {
    let options =
        Options { series: series.iter().map(ToString::to_string).collect(), combine, ..Options::default() };
    samples(text, &options).into_iter().map(|(_, value)| value).collect()
}

#[test]
fn units_are_converted_to_the_smallest() {
    for (first, second, expected) in [
        ("1.5 GiB", "900 MiB", [1_536.0, 900.0]),
        ("0 B", "2 GiB", [0.0, 2.0]),
        ("900 kB/s", "1.5 MB/s", [900.0, 1_500.0]),
        ("950", "1.5 Mil", [950.0, 1_500_000.0]),
        ("950 req/s", "1.5K req/s", [950.0, 1_500.0]),
        ("$950", "$1.5K", [950.0, 1_500.0]),
        ("250 ms", "1.5 mins", [250.0, 90_000.0]),
        ("500m", "2", [500.0, 2_000.0]),
        ("5 GB-Mo", "6 GB-Mo", [5.0, 6.0]),
        ("USD5", "USD6", [5.0, 6.0]),
    ] {
        assert_eq!(values(&format!("t,v\n2024-02-13,{first}\n2024-02-14,{second}\n"), &[], None), expected);
    }
}

#[test]
fn every_layout_of_several_series_gives_the_same_sum_mean_and_choice() {
    let with_totals = [
        "Total,EC2,S3,Day\n$,$,$,\n45006,45000,6,Summe\n12,10,2,2024-02-13\n20,20,,2024-02-14\n34,30,4,2024-02-15\n",
        "Service,EC2,S3,Total costs($)\nService total,45000,6,45006\n2024-02-13,10,2,12\n2024-02-14,20,,20\n2024-02-15,30,4,34\n",
        "Service,Service total,2024-02-13,2024-02-14,2024-02-15\nTotal costs,66,12,20,34\nEC2,60,10,20,30\nS3,6,2,-,4\n",
    ];
    let others = [
        "Time,EC2,S3\n2024-02-13,10,2\n2024-02-14,20,No data\nSubtotal week 7,30,2\n2024-02-15,30,4\n",
        "Series;Time;Value\nEC2;20240213;10\nEC2;20240214;20\nEC2;20240215;30\nS3;20240213;2\nS3;20240215;4\nTotal;20240213;12\n",
    ];
    for text in with_totals.into_iter().chain(others) {
        assert_eq!(values(text, &[], Some(Combine::Sum)), [12.0, 20.0, 34.0], "{text}");
        assert_eq!(values(text, &["EC2", "S3"], Some(Combine::Mean)), [6.0, 20.0, 17.0], "{text}");
        assert_eq!(values(text, &["s3"], None), [2.0, 4.0], "{text}");
        let unknown = Options { series: vec!["RDS".to_owned()], ..Options::default() };
        assert!(read(text, &unknown).expect_err(text).contains("\"EC2\", \"S3\""), "{text}");
    }
    for text in with_totals {
        assert_eq!(values(text, &[], None), [12.0, 20.0, 34.0], "{text}");
    }
    for text in others {
        assert!(read(text, &Options::default()).expect_err(text).contains("--sum"), "{text}");
    }
}

#[test]
fn ids_are_not_added_up_and_a_late_or_staggered_series_is_noticed() {
    let accounts = "t,account,cost\n2024-02-13,7,1\n2024-02-13,8,2\n";
    let sum = Options { combine: Some(Combine::Sum), ..Options::default() };
    assert!(read(accounts, &sum).expect_err("two columns").contains("--value-column"));
    assert_eq!(values(accounts, &["account=8"], None), [2.0]);

    let rows = |row: fn(u64) -> &'static str| {
        (0..60).map(|at| format!("{},{}\n", AT + at, row(at))).collect::<String>()
    };
    let late = format!("t,a,b\n{}", rows(|at| if at < 59 { "1," } else { "1,2" }));
    assert!(read(&late, &Options::default()).expect_err("two columns").contains("--sum"));
    let staggered = read(&rows(|at| if at % 2 == 0 { "a,1" } else { "b,9" }), &Options::default());
    assert!(staggered.expect("it is read").warnings[0].contains("--series"));
}

#[test]
fn staggered_series_are_added_up_by_round() {
    let round = |hour: u64| {
        [(0, "a"), (7_000, "b"), (19_000, "c")]
            .map(|(ms, host)| format!("{},{host},40\n", AT + hour * 3_600_000 + ms))
    };
    let text: String = (0..4).flat_map(round).collect();
    assert_eq!(values(&text, &[], Some(Combine::Sum)), [120.0; 4]);
    let halves: String = (0..4).map(|hour| format!("{},a,20\n", AT + hour * 3_600_000 + 1_800_000)).collect();
    assert_eq!(values(&(text + &halves), &[], Some(Combine::Sum)), [110.0; 4]);
    let weekdays: String =
        (0..21).map(|day| format!("{},day-{},1\n", AT + day * 86_400_000, day % 7)).collect();
    assert_eq!(values(&weekdays, &[], Some(Combine::Sum)), [1.0; 21]);
}

#[test]
fn a_series_may_begin_late_and_a_column_may_be_ignored() {
    let empty: String = (1..=60).rev().map(|before| format!("{},\n", AT - before * 1_000)).collect();
    for header in ["", "Time,Value\n"] {
        assert_eq!(plain(&format!("{header}{empty}{AT},5\n")), [(AT, 5.0)]);
    }
    let options =
        Options { ignored: vec!["exported".to_owned(), "account id".to_owned()], ..Options::default() };
    assert_eq!(
        samples("Exported,t,Account ID,cost\n2025-01-01,2024-02-13 14:30,7,1\n", &options),
        [(AT, 1.0)]
    );
}
